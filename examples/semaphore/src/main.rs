//! The `perdure` program, with a semaphore in it.

mod semaphore;
#[cfg(test)]
mod tests;

perdure_server::main!(semaphore::Semaphore);

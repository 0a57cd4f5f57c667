//! A network in memory, for tests with several nodes in one process and paused time.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    pin::Pin,
    sync::{Arc, Mutex, OnceLock, Weak},
    task::{Context, Poll, Waker, ready},
    time::Duration,
};

use async_trait::async_trait;
use bytes::{Buf, Bytes};
use perdure_runtime::lock;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::mpsc,
    time::{Instant, Sleep, sleep_until},
};

use super::{Accepted, Connection, Incoming, Transport};

/// Maximum bytes in flight in one direction of a connection. Beyond that, writes block.
const IN_FLIGHT_MAX: usize = 1024 * 1024;

/// The accept backlog of a node. Further connections are refused.
const BACKLOG_MAX: usize = 128;

/// Nodes by address, and the links between them. Cheap to clone; clones share the network.
#[derive(Clone, Default)]
pub struct Network(Arc<Mutex<NetworkState>>, Arc<OnceLock<TrafficObserver>>);

/// Observes traffic: sender, receiver and outcome.
type TrafficObserver = Box<dyn Fn(&str, &str, Passage) + Send + Sync>;

/// The outcome of traffic from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Passage {
    /// This many bytes arrived.
    Arrived(usize),
    /// This many bytes are held back until the partition heals.
    Held(usize),
    /// A connection attempt failed.
    Refused,
}

#[derive(Default)]
struct NetworkState {
    nodes: BTreeMap<Arc<str>, mpsc::Sender<Accepted>>,
    /// Keyed by sender and receiver. A link without an entry has no faults.
    links: BTreeMap<(Arc<str>, Arc<str>), SharedLink>,
    pipes: Vec<Weak<Pipe>>,
}

/// A link that can be modified while connections use it.
type SharedLink = Arc<Mutex<Link>>;

/// The faults injected from one node to another.
#[derive(Clone, Copy, Debug, Default)]
struct Link {
    refuses: bool,
    silent: bool,
    delay: Duration,
}

impl std::fmt::Debug for Network {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(lock(&self.0).nodes.keys()).finish()
    }
}

impl Network {
    /// Adds a node at `address`, replacing any previous one, and returns its transport. It accepts connections
    /// immediately.
    pub fn node(&self, address: &str) -> Arc<dyn Transport> {
        let address: Arc<str> = address.into();
        let (connections, incoming) = mpsc::channel(BACKLOG_MAX);
        lock(&self.0).nodes.insert(Arc::clone(&address), connections);
        Arc::new(NetworkNode { network: self.clone(), address, incoming: Mutex::new(Some(incoming)) })
    }

    /// Reports all further traffic to `watcher`: sender, receiver and outcome. Only the first watcher is installed.
    pub fn watch(&self, watcher: impl Fn(&str, &str, Passage) + Send + Sync + 'static) {
        let _ = self.1.set(Box::new(watcher));
    }

    fn observe(&self, from: &str, to: &str, passage: Passage) {
        if let Some(watcher) = self.1.get() {
            watcher(from, to, passage);
        }
    }

    /// Breaks every connection between two nodes. New ones can be made.
    pub fn cut(&self, a: &str, b: &str) {
        self.pipes(a, b).iter().for_each(|pipe| pipe.end(PipeEnd::Cut));
    }

    /// Starts or stops refusing new connections from `from` to `to`. Existing connections stay open.
    pub fn refuse(&self, from: &str, to: &str, refuses: bool) {
        self.change(from, to, |link| link.refuses = refuses);
    }

    /// Partitions two nodes by holding back all traffic, or heals the partition and delivers that traffic in order.
    pub fn part(&self, a: &str, b: &str, parted: bool) {
        self.mute(a, b, parted);
        self.mute(b, a, parted);
    }

    /// Like [`Network::part`], but only for traffic from `from` to `to`.
    pub fn mute(&self, from: &str, to: &str, muted: bool) {
        self.change(from, to, |link| link.silent = muted);
        self.pipes(from, to).iter().for_each(|pipe| pipe.wake());
    }

    /// Sets the latency between two nodes, in both directions.
    pub fn delay(&self, a: &str, b: &str, delay: Duration) {
        self.change(a, b, |link| link.delay = delay);
        self.change(b, a, |link| link.delay = delay);
    }

    /// Kills the node at `address`. Its connections break, and new ones are refused until a node replaces it.
    pub fn kill(&self, address: &str) {
        let mut state = lock(&self.0);
        state.nodes.remove(address);
        let of_node = |pipe: &Arc<Pipe>| *pipe.from == *address || *pipe.to == *address;
        let pipes: Vec<_> = state.pipes.iter().filter_map(Weak::upgrade).filter(of_node).collect();
        drop(state);
        pipes.iter().for_each(|pipe| pipe.end(PipeEnd::Cut));
    }

    fn change(&self, from: &str, to: &str, change: impl FnOnce(&mut Link)) {
        change(&mut lock(&self.link(&from.into(), &to.into())));
    }

    fn link(&self, from: &Arc<str>, to: &Arc<str>) -> SharedLink {
        Arc::clone(lock(&self.0).links.entry((Arc::clone(from), Arc::clone(to))).or_default())
    }

    fn pipes(&self, a: &str, b: &str) -> Vec<Arc<Pipe>> {
        let between = |pipe: &Arc<Pipe>| {
            let ends = (&*pipe.from, &*pipe.to);
            ends == (a, b) || ends == (b, a)
        };
        lock(&self.0).pipes.iter().filter_map(Weak::upgrade).filter(between).collect()
    }

    fn pipe(&self, from: &Arc<str>, to: &Arc<str>) -> Arc<Pipe> {
        let (network, link) = (self.clone(), self.link(from, to));
        let pipe = Pipe { network, link, from: Arc::clone(from), to: Arc::clone(to), state: Mutex::default() };
        let pipe = Arc::new(pipe);
        let mut state = lock(&self.0);
        state.pipes.retain(|pipe| pipe.strong_count() > 0);
        state.pipes.push(Arc::downgrade(&pipe));
        pipe
    }
}

struct NetworkNode {
    network: Network,
    address: Arc<str>,
    incoming: Mutex<Option<mpsc::Receiver<Accepted>>>,
}

#[async_trait]
impl Transport for NetworkNode {
    async fn connect(&self, address: &str) -> io::Result<Connection> {
        let to: Arc<str> = address.into();
        let link = *lock(&self.network.link(&self.address, &to));
        let refused = || {
            self.network.observe(&self.address, &to, Passage::Refused);
            io::Error::from(io::ErrorKind::ConnectionRefused)
        };
        if link.silent {
            self.network.observe(&self.address, &to, Passage::Refused);
            // Hang: the caller has its own connect timeout.
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(link.delay).await;
        let node = lock(&self.network.0).nodes.get(&to).cloned().filter(|_| !link.refuses).ok_or_else(refused)?;
        let (there, back) = (self.network.pipe(&self.address, &to), self.network.pipe(&to, &self.address));
        let theirs = Socket { reads: Arc::clone(&there), writes: Arc::clone(&back), waits: None };
        node.try_send(Box::new(move || Ok(Connection::new(theirs)))).map_err(|_| refused())?;
        Ok(Connection::new(Socket { reads: back, writes: there, waits: None }))
    }

    fn listen(&self) -> io::Result<Box<dyn Incoming>> {
        let incoming = lock(&self.incoming).take().ok_or(io::ErrorKind::AddrInUse)?;
        Ok(Box::new(Listener(incoming)))
    }
}

struct Listener(mpsc::Receiver<Accepted>);

#[async_trait]
impl Incoming for Listener {
    async fn accept(&mut self) -> io::Result<Accepted> {
        match self.0.recv().await {
            Some(connection) => Ok(connection),
            // The node was replaced or killed, so no more connections arrive.
            None => std::future::pending().await,
        }
    }
}

/// One direction of a connection.
struct Pipe {
    network: Network,
    link: SharedLink,
    from: Arc<str>,
    to: Arc<str>,
    state: Mutex<Chunk>,
}

#[derive(Default)]
struct Chunk {
    /// Each chunk with its arrival time.
    chunks: VecDeque<(Instant, Bytes)>,
    bytes: usize,
    end: Option<PipeEnd>,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

#[derive(Clone, Copy, PartialEq)]
enum PipeEnd {
    /// One side closed it. Bytes in flight still arrive.
    Closed,
    /// It broke.
    Cut,
}

impl Pipe {
    fn end(&self, end: PipeEnd) {
        let mut state = lock(&self.state);
        if state.end != Some(PipeEnd::Cut) {
            state.end = Some(end);
        }
        drop(state);
        self.wake();
    }

    fn wake(&self) {
        let mut state = lock(&self.state);
        let wakers = [state.reader.take(), state.writer.take()];
        drop(state);
        wakers.into_iter().flatten().for_each(Waker::wake);
    }
}

/// One side of a connection.
struct Socket {
    reads: Arc<Pipe>,
    writes: Arc<Pipe>,
    /// Runs until the next bytes arrive.
    waits: Option<Pin<Box<Sleep>>>,
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.writes.end(PipeEnd::Closed);
        self.reads.end(PipeEnd::Closed);
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        loop {
            if let Some(waits) = &mut self.waits {
                ready!(waits.as_mut().poll(cx));
                self.waits = None;
            }
            let pipe = Arc::clone(&self.reads);
            let silent = lock(&pipe.link).silent;
            let mut state = lock(&pipe.state);
            if state.end == Some(PipeEnd::Cut) {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            let arrives = state.chunks.front().map(|(at, _)| *at);
            match arrives.filter(|_| !silent) {
                Some(at) if at > Instant::now() => {
                    drop(state);
                    self.waits = Some(Box::pin(sleep_until(at)));
                }
                Some(_) => {
                    let Some((_, chunk)) = state.chunks.front_mut() else { continue };
                    let taken = chunk.len().min(buffer.remaining());
                    buffer.put_slice(&chunk[..taken]);
                    chunk.advance(taken);
                    if chunk.is_empty() {
                        state.chunks.pop_front();
                    }
                    state.bytes -= taken;
                    let writer = state.writer.take();
                    drop(state);
                    if let Some(writer) = writer {
                        writer.wake();
                    }
                    pipe.network.observe(&pipe.from, &pipe.to, Passage::Arrived(taken));
                    return Poll::Ready(Ok(()));
                }
                None if state.end.is_some() && !silent => return Poll::Ready(Ok(())),
                None => {
                    state.reader = Some(cx.waker().clone());
                    return Poll::Pending;
                }
            }
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let pipe = &self.writes;
        let link = *lock(&pipe.link);
        let mut state = lock(&pipe.state);
        if state.end.is_some() {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let taken = bytes.len().min(IN_FLIGHT_MAX - state.bytes);
        if taken == 0 && !bytes.is_empty() {
            state.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        state.bytes += taken;
        state.chunks.push_back((Instant::now() + link.delay, Bytes::copy_from_slice(&bytes[..taken])));
        let reader = state.reader.take();
        drop(state);
        if let Some(reader) = reader {
            reader.wake();
        }
        if link.silent {
            pipe.network.observe(&pipe.from, &pipe.to, Passage::Held(taken));
        }
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writes.end(PipeEnd::Closed);
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_watcher_sees_traffic_outcomes() {
        let (network, seen) = (Network::default(), Arc::new(Mutex::new(Vec::new())));
        network.watch({
            let seen = Arc::clone(&seen);
            move |from, to, passage| lock(&seen).push((from.to_owned(), to.to_owned(), passage))
        });
        let (a, b) = (network.node("a"), network.node("b"));
        assert!(a.connect("c").await.is_err());
        let mut there = a.connect("b").await.unwrap();
        let mut here = b.listen().unwrap().accept().await.unwrap()().unwrap();
        there.write_all(b"hello").await.unwrap();
        here.read_exact(&mut [0; 5]).await.unwrap();
        network.part("a", "b", true);
        here.write_all(b"ah").await.unwrap();
        network.part("a", "b", false);
        there.read_exact(&mut [0; 2]).await.unwrap();
        let seen: Vec<_> = lock(&seen).drain(..).collect();
        let seen: Vec<_> = seen.iter().map(|(from, to, passage)| (from.as_str(), to.as_str(), *passage)).collect();
        assert_eq!(
            seen,
            [
                ("a", "c", Passage::Refused),
                ("a", "b", Passage::Arrived(5)),
                ("b", "a", Passage::Held(2)),
                ("b", "a", Passage::Arrived(2)),
            ]
        );
    }
}

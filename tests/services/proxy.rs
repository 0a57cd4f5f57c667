//! A proxy in front of a database server that can delay traffic or drop connections.

use std::{io, net::SocketAddr};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
};

/// One direction of all connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    Requests,
    Answers,
}

#[derive(Debug, Default)]
struct Gate {
    closed: Option<Way>,
    /// Reads to let through before closing.
    spared: usize,
    /// Whether data is waiting at the gate.
    holds: bool,
}

/// Stops with its test's runtime.
pub(crate) struct Proxy {
    pub(crate) address: SocketAddr,
    gate: watch::Sender<Gate>,
    cuts: watch::Sender<()>,
}

impl Proxy {
    pub(crate) async fn before(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (gate, cuts) = (watch::Sender::default(), watch::Sender::default());
        let proxy = Self { address: listener.local_addr().unwrap(), gate: gate.clone(), cuts: cuts.clone() };
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let far = TcpStream::connect(&server).await.unwrap();
                tokio::spawn(join(near, far, gate.clone(), cuts.subscribe()));
            }
        });
        proxy
    }

    /// Holds back traffic in one direction after the first `spared` reads. The other direction is unaffected.
    pub(crate) fn hold(&self, way: Way, spared: usize) {
        self.gate.send_replace(Gate { closed: Some(way), spared, holds: false });
    }

    /// Waits until something is held back.
    pub(crate) async fn holds(&self) {
        self.gate.subscribe().wait_for(|gate| gate.holds).await.unwrap();
    }

    /// Resumes all traffic, including held data.
    pub(crate) fn release(&self) {
        self.gate.send_replace(Gate::default());
    }

    /// Drops every connection and its held data. New connections work.
    pub(crate) fn cut(&self) {
        self.cuts.send_replace(());
        self.release();
    }
}

async fn join(mut near: TcpStream, mut far: TcpStream, gate: watch::Sender<Gate>, mut cuts: watch::Receiver<()>) {
    let ((from_near, to_near), (from_far, to_far)) = (near.split(), far.split());
    let requests = carry(from_near, to_far, Way::Requests, &gate);
    let answers = carry(from_far, to_near, Way::Answers, &gate);
    tokio::select! {
        biased;
        _ = cuts.changed() => {}
        // Data in flight is delivered even if its sender has disconnected.
        _ = async { tokio::join!(requests, answers) } => {}
    }
}

async fn carry(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, way: Way, gate: &watch::Sender<Gate>) -> io::Result<()> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let read = from.read(&mut buffer).await.unwrap_or(0);
        let is_held = gate.send_if_modified(|gate| {
            if gate.closed != Some(way) {
                return false;
            }
            gate.holds = gate.spared == 0;
            gate.spared = gate.spared.saturating_sub(1);
            gate.holds
        });
        if is_held {
            gate.subscribe().wait_for(|gate| gate.closed != Some(way)).await.unwrap();
        }
        if read == 0 {
            return to.shutdown().await;
        }
        to.write_all(&buffer[..read]).await?;
    }
}

//! Gossip with nodes of the first release, which use one unary call per packet.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
};

use bytes::Bytes;
use futures::{Stream, stream};
use perdure_proto::{
    peer::{FromCaller, FromOwner, GossipPacket, GossipTaken},
    perdure::peer::v1::peer_server::{Peer, PeerServer},
};
use perdure_rpc::{GossipWire, transport::Network};
use tonic::{Request, Response, Status, Streaming, transport::Server};

use crate::{
    BOTH,
    kit::{Node, run},
    settle,
};

/// A node of the first release, and the packets that it received.
#[derive(Clone, Default)]
struct Released(Arc<Mutex<Vec<Bytes>>>);

#[tonic::async_trait]
impl Peer for Released {
    type CallStream = Pin<Box<dyn Stream<Item = Result<FromOwner, Status>> + Send>>;

    async fn call(&self, _calls: Request<Streaming<FromCaller>>) -> Result<Response<Self::CallStream>, Status> {
        Ok(Response::new(Box::pin(stream::pending())))
    }

    async fn gossip(&self, packet: Request<GossipPacket>) -> Result<Response<GossipTaken>, Status> {
        self.0.lock().unwrap().push(packet.into_inner().packet);
        Ok(Response::new(GossipTaken {}))
    }

    async fn gossip_stream(&self, _: Request<Streaming<GossipPacket>>) -> Result<Response<GossipTaken>, Status> {
        Err(Status::unimplemented(""))
    }
}

#[test]
fn a_node_of_the_first_release_receives_each_packet() {
    run(async {
        let network = Network::default();
        let (a, released) = (Node::start(&network, "a:1", &BOTH), Released::default());
        let incoming = network.node("b:1").listen().unwrap();
        let connections = stream::unfold(incoming, async |mut incoming| {
            let connection = incoming.accept().await.and_then(|open| open());
            Some((connection, incoming))
        });
        let server = Server::builder().add_service(PeerServer::new(released.clone()));
        tokio::spawn(server.serve_with_incoming(Box::pin(connections)));
        for packet in ["hello", "again"] {
            GossipWire::send(&a.peers, &"b:1".into(), Bytes::from_static(packet.as_bytes()));
            settle().await;
        }
        assert_eq!(*released.0.lock().unwrap(), ["hello", "again"]);
    });
}

#[test]
fn packets_from_the_first_release_are_received() {
    run(async {
        let a = Node::start(&Network::default(), "a:1", &BOTH);
        let packet =
            GossipPacket { cluster_id: "a cluster".to_owned(), from: "b:1".to_owned(), packet: "hello".into() };
        a.peers.gossip(Request::new(packet.clone())).await.unwrap();
        let stranger = GossipPacket { cluster_id: "another".to_owned(), ..packet };
        a.peers.gossip(Request::new(stranger)).await.unwrap_err();
        assert_eq!(*a.gossip.packets.lock().unwrap(), ["hello"]);
    });
}

//! Calls between nodes over real sockets, in real time.

use std::{
    net::{TcpListener, TcpStream},
    sync::Arc,
};

use perdure_rpc::transport::{NodeTls, Tcp};

use crate::kit::{Node, id_at, secs};

#[test]
fn nodes_talk_over_tcp_until_one_stops() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let test = async {
        let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = listeners.each_ref().map(|listener| listener.local_addr().unwrap().to_string());
        let members = addresses.each_ref().map(String::as_str);
        let mut listeners = listeners.into_iter();
        let mut start = |address| {
            let transport = Arc::new(Tcp::new(listeners.next().unwrap(), NodeTls::default()));
            Node::start_over(transport, "a cluster", address, &members)
        };
        let (a, mut b) = (start(members[0]), start(members[1]));
        let id = id_at(members[1], &members);
        for request in ["r-1", "r-2"] {
            let (answer, ()) = tokio::join!(a.signal(&id, request, a.caller()), async {
                let signal = b.signalled().await;
                assert_eq!(signal.ask.request.request_id, request);
                signal.accept();
            });
            answer.unwrap();
        }
        assert!(b.system.shutdown(secs(10)).await.complete);
        assert!(TcpStream::connect(members[1]).is_err(), "a node that has stopped refuses connections");
        assert_eq!(a.troubles(), 0);
    };
    tokio::task::LocalSet::new().block_on(&runtime, async {
        tokio::time::timeout(secs(60), Box::pin(test)).await.expect("the test waits for something that does not come");
    });
}

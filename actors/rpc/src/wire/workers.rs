//! Wire format of worker registry calls.

use perdure_kernel::{NamespaceId, ServiceResult};
use perdure_proto::{api::workflowservice as ws, peer};

use super::{Codec, Wire};
use crate::workers::{AboutWorkers, RecordHeartbeats};

impl Wire for RecordHeartbeats {
    type Encoded = peer::RecordHeartbeats;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::RecordHeartbeats { namespace_id: self.namespace_id.to_string(), heartbeats: self.heartbeats })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { namespace_id: NamespaceId(encoded.namespace_id.into()), heartbeats: encoded.heartbeats })
    }
}

macro_rules! about_workers {
    ($($request:ident => $encoded:ident;)*) => {
        $(impl Wire for AboutWorkers<ws::$request> {
            type Encoded = peer::$encoded;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                Ok(peer::$encoded { namespace_id: self.namespace_id.to_string(), request: Some(self.request) })
            }

            fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                let namespace_id = NamespaceId(encoded.namespace_id.into());
                Ok(Self { namespace_id, request: encoded.request.unwrap_or_default() })
            }
        })*
    };
}

about_workers! {
    ListWorkersRequest => ListWorkers;
    CountWorkersRequest => CountWorkers;
    DescribeWorkerRequest => DescribeWorker;
}

//! Wire format of matching calls.

use std::{sync::Arc, time::Duration};

use perdure_kernel::ServiceResult;
use perdure_proto::{api::workflowservice as ws, peer};

use super::{
    Codec, Wire,
    address::{queue, run},
    boxed,
    history::{count, wide},
};
use crate::{
    Address,
    matching::{
        AddTask, AnswerQuery, CancelPolls, Configure, DescribeQueue, DirectQuery, FetchConfig, OfferTask, Poll,
        TakeConfig, TakeQueueOver, WorkerGone,
    },
};

boxed!(DirectQuery, AnswerQuery, Configure);

impl Wire for AddTask {
    type Encoded = peer::AddTask;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::AddTask { queue: Some(self.queue.into()), task: Some(self.task) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { queue: queue(encoded.queue)?, task: encoded.task.unwrap_or_default() })
    }
}

impl Wire for OfferTask {
    type Encoded = peer::OfferTask;

    fn into_wire(self, codec: &Codec) -> ServiceResult<Self::Encoded> {
        let time_left = u64::try_from(self.until.since(codec.now).as_nanos()).unwrap_or(u64::MAX);
        Ok(peer::OfferTask { queue: Some(self.queue.into()), task: Some(self.task), time_left })
    }

    fn from_wire(encoded: Self::Encoded, codec: &Codec) -> ServiceResult<Self> {
        let until = codec.now + Duration::from_nanos(encoded.time_left);
        Ok(Self { queue: queue(encoded.queue)?, task: encoded.task.unwrap_or_default(), until })
    }
}

impl Wire for DirectQuery {
    type Encoded = peer::DirectQuery;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let run = peer::Execution::from(&Address::from(self.run));
        Ok(peer::DirectQuery { queue: Some(self.queue.into()), run: Some(run), query: Some(self.query) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { queue: queue(encoded.queue)?, run: run(encoded.run)?, query: encoded.query.unwrap_or_default() })
    }
}

macro_rules! polls {
    ($($request:ident => $encoded:ident;)*) => {
        $(impl Wire for Poll<ws::$request> {
            type Encoded = peer::$encoded;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                let request = Some(Arc::unwrap_or_clone(self.request));
                Ok(peer::$encoded { queue: Some(self.queue.into()), request })
            }

            fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                Ok(Self { queue: queue(encoded.queue)?, request: Arc::new(encoded.request.unwrap_or_default()) })
            }
        })*
    };
}

polls! {
    PollWorkflowTaskQueueRequest => PollWorkflowTask;
    PollActivityTaskQueueRequest => PollActivityTask;
}

impl Wire for AnswerQuery {
    type Encoded = peer::AnswerQuery;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { queue, query_id, request } = self;
        Ok(peer::AnswerQuery { queue: Some(queue.into()), query_id, request: Some(request) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let request = encoded.request.unwrap_or_default();
        Ok(Self { queue: queue(encoded.queue)?, query_id: encoded.query_id, request })
    }
}

/// Implements [`Wire`] for requests whose only field is the queue.
macro_rules! queue_alone {
    ($($request:ident),*) => {
        $(impl Wire for $request {
            type Encoded = peer::Queue;

            fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
                Ok(self.queue.into())
            }

            fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
                Ok(Self { queue: queue(Some(encoded))? })
            }
        })*
    };
}

queue_alone!(WorkerGone, FetchConfig);

impl Wire for TakeQueueOver {
    type Encoded = peer::TakeQueueOver;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::TakeQueueOver { queue: Some(self.queue.into()), range_id: self.range_id })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { queue: queue(encoded.queue)?, range_id: encoded.range_id })
    }
}

impl Wire for CancelPolls {
    type Encoded = peer::CancelPolls;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { queue, worker_instance_key, identity } = self;
        Ok(peer::CancelPolls { queue: Some(queue.into()), worker_instance_key, identity })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let peer::CancelPolls { queue: name, worker_instance_key, identity } = encoded;
        Ok(Self { queue: queue(name)?, worker_instance_key, identity })
    }
}

impl Wire for Configure {
    type Encoded = peer::Configure;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        let Self { queue, request, overrides_max } = self;
        let overrides_max = wide(overrides_max);
        Ok(peer::Configure { queue: Some(queue.into()), request: Some(request), overrides_max })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        let overrides_max = count(encoded.overrides_max);
        Ok(Self { queue: queue(encoded.queue)?, request: encoded.request.unwrap_or_default(), overrides_max })
    }
}

impl Wire for TakeConfig {
    type Encoded = peer::TakeConfig;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::TakeConfig { queue: Some(self.queue.into()), settings: Some(self.settings) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { queue: queue(encoded.queue)?, settings: encoded.settings.unwrap_or_default() })
    }
}

impl Wire for DescribeQueue {
    type Encoded = peer::DescribeQueue;

    fn into_wire(self, _codec: &Codec) -> ServiceResult<Self::Encoded> {
        Ok(peer::DescribeQueue { queue: Some(self.queue.into()), request: Some(self.request) })
    }

    fn from_wire(encoded: Self::Encoded, _codec: &Codec) -> ServiceResult<Self> {
        Ok(Self { queue: queue(encoded.queue)?, request: encoded.request.unwrap_or_default() })
    }
}

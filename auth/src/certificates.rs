//! Identifies callers by certificate alone, for authorizers that need no roles.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;

use crate::{AuthError, AuthInfo, ClaimMapper, Claims};

/// A certificate does not change while its connection lives.
const HOLDS: Duration = Duration::from_secs(3600);

/// Maps a client certificate to claims.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CertificateMapper;

#[async_trait]
impl ClaimMapper for CertificateMapper {
    async fn claims(&self, info: &AuthInfo<'_>) -> Result<Arc<Claims>, AuthError> {
        let mut claims = Claims::default();
        claims.show(info.certificate);
        Ok(Arc::new(claims))
    }

    fn holds_for(&self) -> Duration {
        HOLDS
    }
}

//! Keys that tenants hold. The first one that a volume is given is its key for life; any other is refused before a host sees it.

use rempart_api::Kind;

use crate::core::answer::{Answer, Outcome};
use crate::core::command::UnlockCommand;
use crate::core::object::Detail;
use crate::core::refusal::Refusal;
use crate::core::tx::Tx;
use crate::core::version::ClusterVersion;

impl Tx {
    pub(crate) fn unlock(&mut self, command: &UnlockCommand) -> Outcome {
        let (urn, volume) = (&command.urn, self.expect(&command.urn)?);
        let known =
            if let Detail::Volume(detail) = &volume.detail { detail.customer_key.as_ref() } else { None };
        let Some(known) = known else {
            return Err(Refusal::conflict(message!(
                "volume.no-customer-key",
                "{urn} does not need to be unlocked: its SKU does not use customer-key encryption"
            )));
        };
        let awaits_placement = volume.placement().is_none()
            && self.state.core.version >= ClusterVersion::WITH_SAFE_DRAINS
            && self.state.referrers(urn).any(|user| user.urn.kind() == Kind::Instance);
        if awaits_placement {
            return Err(Refusal::conflict(message!(
                "volume.unlock-while-pending",
                "{urn} is not on a host yet, because its instance is still pending; unlock it once the instance asks for the key"
            )));
        }
        if volume.placement().is_none() || volume.uid != command.uid {
            return Err(Refusal::conflict(message!(
                "volume.unlock-before-placement",
                "{urn} is not on a host yet; attach it to an instance, then unlock it"
            )));
        }
        if !known.recipient.is_empty() && known.recipient != command.key.recipient {
            let why = message!(
                "volume.wrong-key",
                "does not match the key that {urn} was first unlocked with; no other key can unlock it"
            );
            return Err(Refusal::invalid_at("/key", why));
        }
        if known.secret.is_empty() {
            self.change_volume(volume.uid, |detail| {
                detail.customer_key = Some(Box::new(command.key.clone()))
            });
        }
        Ok(Answer::Accepted)
    }
}

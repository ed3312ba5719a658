//! Charges for compute and networking that need something this version of Rempart does not offer.
//!
//! Rempart runs x86-64 guests, and its networks have no VPNs or private endpoints. The methods before the fourth count NAT gateways and
//! load balancers with those. Its GPU passthrough does not count until it has run with a real card. Bills name these features only in
//! free text, so the text is reduced to one byte before it enters the key of a group.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::Method;
use crate::facts::Text;
use crate::ledger::text;
use crate::read::columns::{is_among, letters, words};

/// The detail of an infrastructure charge that has no description.
pub(crate) const UNSTATED: &str = "?";
/// The detail of a charge that names an ordinary instance type.
pub(crate) const PLAIN: &str = "p";
/// The detail of a charge for a licence or a managed service that is billed with infrastructure.
pub(crate) const SOFTWARE: &str = "s";
/// The number of slots in the cache.
const SLOTS: usize = 1 << 16;

/// A feature that Rempart does not offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum MissingFeature {
    Accelerator,
    Arm,
    BareMetal,
    /// Any managed network service; only before the fourth method.
    NetworkService,
    PrivateConnection,
}

impl MissingFeature {
    const CODES: [(MissingFeature, &str); 5] = [
        (MissingFeature::Accelerator, "g"),
        (MissingFeature::Arm, "a"),
        (MissingFeature::BareMetal, "m"),
        (MissingFeature::NetworkService, "n"),
        (MissingFeature::PrivateConnection, "v"),
    ];

    pub(crate) fn of_code(code: &str) -> Option<MissingFeature> {
        MissingFeature::CODES.iter().find(|(_, own)| *own == code).map(|(missing, _)| *missing)
    }

    pub(crate) fn text(self) -> Text {
        let (en, fr) = match self {
            MissingFeature::Accelerator => {
                ("needs GPUs or other accelerators", "exige des GPU ou d'autres accélérateurs")
            }
            MissingFeature::Arm => ("needs Arm processors", "exige des processeurs Arm"),
            MissingFeature::BareMetal => ("needs bare-metal servers", "exige des serveurs physiques dédiés"),
            MissingFeature::NetworkService => (
                "needs NAT gateways, load balancers, VPNs or private endpoints",
                "exige des passerelles NAT, des répartiteurs de charge, des VPN ou des points d'accès privés",
            ),
            MissingFeature::PrivateConnection => (
                "needs VPNs, transit gateways or private endpoints",
                "exige des VPN, des passerelles de transit ou des points d'accès privés",
            ),
        };
        Text { en: en.to_owned(), fr: fr.to_owned() }
    }

    /// Finds the feature that the description of a charge for `service` implies.
    pub(crate) fn find(service: &str, description: &str, method: Method) -> Option<MissingFeature> {
        let (service, joined, words) = (letters(service), letters(description), words(description));
        let has = |list: &str| words.iter().any(|word| is_among(word, list));
        let (azure, google, oracle) =
            (service.contains("virtualmachine"), service.contains("computeengine"), service == "compute");
        let lower = description.to_lowercase();
        let mut tokens =
            lower.split(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter));
        if let Some(missing) = tokens.find_map(aws_type) {
            Some(missing)
        } else if has("gpu gpus tpu fpga nvidia")
            || (azure && words.iter().any(|word| is_azure_gpu(word)))
            || (google && has("a2 a3 a4 a4x g2 g4"))
        {
            Some(MissingFeature::Accelerator)
        } else if has("arm arm64 graviton ampere")
            || (azure && words.iter().any(|word| is_azure_arm(word)))
            || (google && has("t2a c4a n4a"))
            || (oracle && has("a1 a2 a4"))
        {
            Some(MissingFeature::Arm)
        } else if has("metal macos")
            || words.iter().any(|word| is_mac(word))
            || ["baremetal", "hostusage", "dedicatedhost", "soletenan"]
                .iter()
                .any(|name| joined.contains(name))
        {
            Some(MissingFeature::BareMetal)
        } else {
            let names = |list: &str| list.split(' ').any(|name| joined.contains(name));
            let is_private =
                has("vpn clientvpn") || names("transitgateway vpcendpoint privatelink privateendpoint");
            if method.since_v4() {
                is_private.then_some(MissingFeature::PrivateConnection)
            } else {
                (is_private || has("nat") || names("natgateway loadbalanc"))
                    .then_some(MissingFeature::NetworkService)
            }
        }
    }
}

/// Parses an EC2 instance type: family, generation, options and size, as in `m7gd.2xlarge`.
fn aws_type(token: &str) -> Option<MissingFeature> {
    let (name, size) = token.split_once('.')?;
    let name = name.rsplit('-').find(|part| part.contains(|letter: char| letter.is_ascii_digit()))?;
    let (family, rest) = name.split_at(name.find(|letter: char| letter.is_ascii_digit())?);
    let options = rest.trim_start_matches(|letter: char| letter.is_ascii_digit());
    if !["large", "xl", "metal", "medium", "small", "micro", "nano"].iter().any(|word| size.contains(word)) {
        None
    } else if is_among(family, "p g gr inf trn dl f vt") || token.starts_with("p6") {
        Some(MissingFeature::Accelerator)
    } else if size.starts_with("metal") {
        Some(MissingFeature::BareMetal)
    } else {
        (family == "a" || options.starts_with('g')).then_some(MissingFeature::Arm)
    }
}

/// Recognises the EC2 families `mac1`, `mac2` and `mac-m4`.
fn is_mac(word: &str) -> bool {
    word.strip_prefix("mac").is_some_and(|generation| generation.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Recognises Azure's N series: `NC6s`, `NVadsA10v5`, `ND`.
fn is_azure_gpu(word: &str) -> bool {
    let is_size = word.len() <= 5 || word.contains(|letter: char| letter.is_ascii_digit());
    ["nc", "nd", "nv", "ng", "np"].iter().any(|series| word.starts_with(series)) && is_size && word != "nvme"
}

/// Recognises Azure's size option `p`: `D4ps`, `Epdsv5`, `B2pts`.
fn is_azure_arm(word: &str) -> bool {
    let options = word
        .strip_prefix(['b', 'd', 'e'])
        .map(|rest| rest.trim_start_matches(|letter: char| letter.is_ascii_digit()));
    options
        .and_then(|rest| rest.split('v').next())
        .is_some_and(|options| is_among(options, "ps pds pls plds pts"))
}

/// Returns the AWS service that an instance type belongs to.
pub(crate) fn aws_service(instance_type: &str) -> Option<&'static str> {
    let is_size = |size: &str| {
        size.ends_with("large") || size.starts_with("metal") || is_among(size, "medium small micro nano")
    };
    Some(match instance_type.split('.').collect::<Vec<_>>().as_slice() {
        ["db", _, ..] => "RDS",
        ["ml", _, _, ..] => "Amazon SageMaker",
        ["cache", _, _] => "Amazon ElastiCache",
        [_, _, "search" | "elasticsearch"] => "Amazon OpenSearch Service",
        ["dc1" | "dc2" | "ds2" | "ra3", _] => "Amazon Redshift",
        [family, size] if is_size(size) && family.contains(|letter: char| letter.is_ascii_digit()) => "EC2",
        _ => return None,
    })
}

/// Finds the feature that an AWS usage type without a size implies, such as `EC2SP:g5.1yrNoUpfront` or `CPUCredits:t4g`.
fn of_usage_type(description: &str) -> Option<MissingFeature> {
    if description.contains("DedicatedUsage") {
        return Some(MissingFeature::BareMetal);
    }
    let (_, rest) = description.split_once("EC2SP:").or_else(|| description.split_once("CPUCredits:"))?;
    aws_type(&format!("{}.large", rest.split(['.', ' ']).next()?))
}

/// Returns [`PLAIN`], [`SOFTWARE`] or nothing for a description that implies no missing feature.
fn product_code(description: &str) -> &'static str {
    let (lower, words) = (description.to_lowercase(), words(description));
    let mut tokens = lower.split(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter));
    let has = |list: &str| words.iter().any(|word| is_among(word, list));
    // Azure and Google name sizes with a letter and a number: D4s, N2.
    let is_size = |word: &String| {
        matches!(word.as_bytes(), [b'a'..=b'f' | b'l'..=b'n', b'1'..=b'9', ..]) && word.len() <= 7
    };
    match tokens.find_map(aws_service) {
        _ if has("cw elasticinference") => SOFTWARE,
        Some("EC2") => PLAIN,
        Some(_) => SOFTWARE,
        None if has("license licenses licensing licence licences armor cdn") => SOFTWARE,
        None if words.iter().any(is_size) => PLAIN,
        None => "",
    }
}

/// Returns whether a service sells instances or networks.
fn is_infrastructure(service: &str) -> bool {
    let service = letters(service);
    ["compute", "ec2", "virtualmachine", "virtualprivatecloud", "vpc", "network", "lightsail"]
        .iter()
        .any(|part| service.contains(part))
}

/// Classifies the rows of a bill. Results are cached by hash, so that rows cost no allocation.
pub(crate) struct Classifier {
    method: Method,
    /// A direct-mapped cache of hashes and codes. A service's code is empty unless it is infrastructure.
    slots: Vec<(u64, &'static str)>,
}

impl Classifier {
    pub(crate) fn new(method: Method) -> Classifier {
        Classifier { method, slots: Vec::new() }
    }

    /// Returns the code of the missing feature, [`UNSTATED`], [`PLAIN`], [`SOFTWARE`], or nothing.
    pub(crate) fn code(&mut self, service: &[u8], description: &[u8], sku: &[u8]) -> &'static [u8] {
        let (of_service, method, since_v3) = (xxh3_64(service), self.method, self.method.since_v3());
        let code = self.cached(of_service, || if is_infrastructure(&text(service)) { UNSTATED } else { "" });
        if code.is_empty() || (description.is_empty() && sku.is_empty()) {
            return code;
        }
        self.cached(xxh3_64_with_seed(sku, xxh3_64_with_seed(description, of_service)), || {
            let description = format!("{} {}", text(description), text(sku));
            match MissingFeature::find(&text(service), &description, method)
                .or_else(|| of_usage_type(&description).filter(|_| since_v3))
            {
                Some(missing) => MissingFeature::CODES[missing as usize].1,
                None if since_v3 => product_code(&description),
                None => "",
            }
        })
    }

    #[allow(clippy::cast_possible_truncation)]
    fn cached(&mut self, hash: u64, compute: impl FnOnce() -> &'static str) -> &'static [u8] {
        if self.slots.is_empty() {
            self.slots = vec![(0, ""); SLOTS];
        }
        let slot = &mut self.slots[hash as usize % SLOTS];
        if slot.0 != hash {
            *slot = (hash, compute());
        }
        slot.1.as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::MissingFeature::{self, Accelerator, Arm, BareMetal, NetworkService, PrivateConnection};
    use crate::Method;

    #[test]
    fn instance_types_reveal_missing_features() {
        for (service, description, expected) in [
            ("EC2", "$1.10 per On Demand Linux g6e.xlarge Instance Hour", Some(Accelerator)),
            ("EC2", "EUW3-BoxUsage:p4d.24xlarge", Some(Accelerator)),
            ("EC2", "SpotUsage:inf2.xlarge", Some(Accelerator)),
            ("EC2", "BoxUsage:t4g.nano", Some(Arm)),
            ("EC2", "BoxUsage:m5.metal", Some(BareMetal)),
            ("EC2", "USE1-HostUsage:mac2", Some(BareMetal)),
            ("EC2", "mac-m4 Dedicated Host hour", Some(BareMetal)),
            ("Compute Engine", "c3-standard-192-metal", Some(BareMetal)),
            ("EC2", "EU-NatGateway-Hours", None),
            ("EC2", "EU-LoadBalancerUsage", None),
            ("Networking", "Networking Cloud Nat Gateway Uptime", None),
            ("VPC", "EU-VPN-Usage-Hours:ipsec.1", Some(PrivateConnection)),
            ("VPC", "EU-TransitGateway-Hours", Some(PrivateConnection)),
            ("EC2", "Linux m7i-flex.large, $0.10 per hour", None),
            ("EC2", "$0.08 per GB-month of General Purpose (gp3) storage", None),
            ("Virtual Machines", "Standard_NC24ads_A100_v4", Some(Accelerator)),
            ("Virtual Machines", "Dpsv5 Series - D4ps v5", Some(Arm)),
            ("Virtual Machines", "Av2 Series - A1 v2 - NVMe", None),
            ("Compute Engine", "G2 Instance Core running in Paris", Some(Accelerator)),
            ("Compute Engine", "N2 Instance Ram running in Paris", None),
            ("COMPUTE", "Standard - A1 - Memory", Some(Arm)),
        ] {
            assert_eq!(MissingFeature::find(service, description, Method::V4), expected, "{description}");
        }
        assert_eq!(MissingFeature::find("EC2", "EU-NatGateway-Hours", Method::V3), Some(NetworkService));
    }
}

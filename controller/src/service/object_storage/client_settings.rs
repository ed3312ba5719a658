//! Writes the settings of S3 clients for an account.
//!
//! The model limits names, URLs and regions to characters that need no quoting. Only the caller's file name is checked here.

use rempart_api::object_storage::{ClientSettings, ObjectGatewaySpec};

use crate::service::ServiceError;

/// The file that the settings name if the caller has not chosen one.
const DEFAULT_CA_FILE: &str = "s3-ca.pem";

/// Everything that a client needs to use an account.
pub(super) struct S3Connection<'a> {
    pub(super) gateway: &'a ObjectGatewaySpec,
    /// The name of the profile and of the remote.
    pub(super) name: &'a str,
    pub(super) access_key: &'a str,
    pub(super) secret_key: &'a str,
    /// The only bucket that the key reaches.
    pub(super) bucket: Option<&'a str>,
}

impl S3Connection<'_> {
    pub(super) fn settings(&self, ca_file: Option<&str>) -> Result<ClientSettings, ServiceError> {
        let S3Connection { gateway, name, access_key, secret_key, bucket } = self;
        let bucket = bucket.unwrap_or("terraform-state");
        let (endpoint, region) = (gateway.endpoint.trim_end_matches('/'), gateway.region());
        let ca_file = ca_file.unwrap_or(DEFAULT_CA_FILE);
        let is_plain = |sign: char| sign.is_alphanumeric() || " /:._-+@~()".contains(sign);
        if !(1..=1024).contains(&ca_file.len()) || !ca_file.chars().all(is_plain) {
            let why = "must be a path of letters, digits, spaces and / : . _ - + @ ~ ( )".to_owned();
            return Err(ServiceError::Parameter { parameter: "caFile".to_owned(), why });
        }
        let if_private = |line: String| gateway.ca_certificate.as_ref().map(|_| line).unwrap_or_default();

        let mut settings = ClientSettings {
            access_key: (*access_key).to_owned(),
            secret_key: (*secret_key).to_owned(),
            ca_certificate: gateway
                .ca_certificate
                .as_deref()
                .map(|pem| rempart_model::normalise_pem(pem) + "\n"),
            ..ClientSettings::default()
        };
        // Without the first variable, Terraform would call other services at AWS.
        settings.env = format!(
            "export AWS_ENDPOINT_URL='{endpoint}' AWS_ENDPOINT_URL_S3='{endpoint}'
export AWS_REGION={region} AWS_DEFAULT_REGION={region}
export AWS_ACCESS_KEY_ID={access_key}
export AWS_SECRET_ACCESS_KEY={secret_key}
{}",
            if_private(format!("export AWS_CA_BUNDLE='{ca_file}' RESTIC_CACERT='{ca_file}'\n"))
        );
        settings.aws = format!(
            "[profile {name}]
endpoint_url = {endpoint}
region = {region}
aws_access_key_id = {access_key}
aws_secret_access_key = {secret_key}
{}s3 =
  addressing_style = path
",
            if_private(format!("ca_bundle = {ca_file}\n"))
        );
        settings.rclone = format!(
            "[{name}]
type = s3
provider = Ceph
endpoint = {endpoint}
region = {region}
access_key_id = {access_key}
secret_access_key = {secret_key}
{}",
            if_private(format!(
                "override.ca_cert = {ca_file}\n# Before version 1.71, run rclone with: --ca-cert '{ca_file}'\n"
            ))
        );
        settings.terraform = format!(
            r#"# Create the bucket first, and export the account's environment variables.
terraform {{
  backend "s3" {{
    bucket                      = "{bucket}"
    key                         = "terraform.tfstate"
    endpoints                   = {{ s3 = "{endpoint}" }}
    region                      = "{region}"
    use_path_style              = true
    use_lockfile                = true
    skip_credentials_validation = true
    skip_metadata_api_check     = true
    skip_region_validation      = true
    skip_requesting_account_id  = true
{}  }}
}}
"#,
            if_private(format!("    custom_ca_bundle            = \"{ca_file}\"\n"))
        );
        Ok(settings)
    }
}

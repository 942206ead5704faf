//! The S3 client, and its credentials.

use std::time::Duration;

use conf::backup::Backup;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key};
use object_store::{BackoffConfig, ClientOptions, RetryConfig};

use super::{Error, Result};

/// The environment variables through which a platform assigns an IAM role.
const ROLE_VARIABLES: [(&str, Key); 6] = [
    ("AWS_WEB_IDENTITY_TOKEN_FILE", Key::WebIdentityTokenFile),
    ("AWS_ROLE_ARN", Key::RoleArn),
    ("AWS_ROLE_SESSION_NAME", Key::RoleSessionName),
    ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", Key::ContainerCredentialsRelativeUri),
    ("AWS_CONTAINER_CREDENTIALS_FULL_URI", Key::ContainerCredentialsFullUri),
    ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", Key::ContainerAuthorizationTokenFile),
];

/// How requests are signed. Without keys, object_store would ask the metadata service, so that is a case of its own.
#[derive(Clone)]
pub(super) enum Credentials {
    Keys { id: String, secret: String, token: Option<String> },
    Instance,
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

impl Credentials {
    /// Returns the configured credentials, without network access.
    pub(super) fn of(config: &Backup) -> Result<Self> {
        if config.s3_instance_credentials {
            return Ok(Self::Instance);
        }
        let (id, secret, token) = match (&*config.s3_access_key_id, &*config.s3_secret_access_key) {
            ("", "") => (
                variable("AWS_ACCESS_KEY_ID").unwrap_or_default(),
                variable("AWS_SECRET_ACCESS_KEY").unwrap_or_default(),
                variable("AWS_SESSION_TOKEN"),
            ),
            (id, secret) => (id.to_owned(), secret.to_owned(), None),
        };
        if id.is_empty() || secret.is_empty() {
            return Err(Error::of(
                "S3 needs credentials: set backup.s3_access_key_id and backup.s3_secret_access_key, or \
                 AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or backup.s3_instance_credentials = true",
            ));
        }
        let keys = Self::Keys { id, secret, token };
        if !keys.secrets().iter().all(|text| text.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(Error::of("the S3 credentials contain a newline, a space or a non-ASCII character"));
        }
        Ok(keys)
    }

    /// The strings to redact from error messages.
    pub(super) fn secrets(&self) -> Vec<String> {
        match self {
            Self::Keys { id, secret, token } => [id, secret].into_iter().chain(token).cloned().collect(),
            Self::Instance => Vec::new(),
        }
    }
}

/// Builds a client that retries a request for this long.
pub(super) fn client(
    config: &Backup,
    bucket: &str,
    credentials: Credentials,
    retry_timeout: Duration,
) -> Result<AmazonS3> {
    let is_plain = config.s3_endpoint.starts_with("http://");
    let options = ClientOptions::new()
        .with_timeout_disabled()
        .with_allow_http(is_plain)
        .with_no_system_certificates(is_plain && matches!(credentials, Credentials::Keys { .. }));
    let backoff = BackoffConfig {
        init_backoff: Duration::from_millis(250),
        max_backoff: Duration::from_secs(5),
        base: 3.0,
    };
    let retry = RetryConfig { backoff, max_retries: 10_000, retry_timeout };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(&config.s3_region)
        .with_client_options(options)
        .with_virtual_hosted_style_request(config.s3_virtual_hosted)
        .with_disable_bulk_delete(config.s3_single_deletes)
        .with_retry(retry);
    if !config.s3_endpoint.is_empty() {
        let endpoint = endpoint(config, bucket);
        // object_store would panic at the first request.
        url::Url::parse(&endpoint).map_err(Error::because("backup.s3_endpoint"))?;
        endpoint.parse::<hyper::Uri>().map_err(Error::because("backup.s3_endpoint"))?;
        builder = builder.with_endpoint(endpoint);
    }
    let settings = match credentials {
        Credentials::Keys { id, secret, token } => {
            vec![(Key::AccessKeyId, Some(id)), (Key::SecretAccessKey, Some(secret)), (Key::Token, token)]
        }
        Credentials::Instance => ROLE_VARIABLES.iter().map(|(name, key)| (*key, variable(name))).collect(),
    };
    let given = settings.into_iter().filter_map(|(key, value)| Some((key, value?)));
    given.fold(builder, |builder, (key, value)| builder.with_config(key, value)).build().map_err(Error::of)
}

/// object_store expects a virtual-hosted endpoint to name the bucket already.
pub(super) fn endpoint(config: &Backup, bucket: &str) -> String {
    match config.s3_endpoint.trim_end_matches('/').split_once("://") {
        Some((scheme, host)) if config.s3_virtual_hosted => format!("{scheme}://{bucket}.{host}"),
        _ => config.s3_endpoint.clone(),
    }
}

/// Reads the object at an `s3://` URL, with the keys, the region and the endpoint of AWS's environment variables.
pub(crate) fn download(url: &str) -> Result<impl std::io::Read + use<>> {
    let parts =
        url.rsplit_once('/').filter(|(directory, name)| directory.len() > "s3://".len() && !name.is_empty());
    let (directory, name) = parts.ok_or_else(|| Error::of("expected s3://BUCKET/KEY"))?;
    if variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY")).is_none() {
        return Err(Error::of("set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"));
    }
    let defaults = Backup::default();
    let config = Backup {
        destination: directory.to_owned(),
        s3_region: ["AWS_REGION", "AWS_DEFAULT_REGION"]
            .into_iter()
            .find_map(variable)
            .unwrap_or(defaults.s3_region),
        s3_endpoint: ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]
            .into_iter()
            .find_map(variable)
            .unwrap_or_default(),
        ..defaults
    };
    std::sync::Arc::new(super::store::Store::new(&config)?.start()?).download(name)
}

/// An error's text as one line. Of a server's XML only the code is kept, because the rest may quote the request.
pub(super) fn without_secrets(text: &str, secrets: &[String]) -> String {
    let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map(|(code, _)| code);
    let line = format!("{}{}", text.split('<').next().unwrap_or_default(), code.unwrap_or_default());
    let line = secrets.iter().fold(line, |line, secret| line.replace(secret, "(secret)"));
    line.chars().take(1000).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_keeps_its_code_and_loses_what_the_server_quotes() {
        let text =
            "403 for AKID\r\n<?xml?><Error><Code>SignatureDoesNotMatch</Code><Token>t0ken</Token></Error>";
        assert_eq!(without_secrets(text, &["AKID".to_owned()]), "403 for (secret)  SignatureDoesNotMatch");
    }
}

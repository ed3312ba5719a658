//! An issuer's part in user sign-in: the authorization URL and the code exchange.

use reqwest::Url;
use serde_json::{Map, Value};

use super::{OidcIssuer, factors};
use crate::auth::Proof;
use crate::auth::fetch::SignInEndpoints;

/// Claims that a tenant may be named after, the best first.
const NAME_CLAIMS: [&str; 4] = ["preferred_username", "email", "nickname", "name"];

impl OidcIssuer {
    /// Returns the issuer's prefix and title, if sign-in is enabled.
    pub(in crate::auth) fn title(&self) -> Option<(&str, &str)> {
        self.settings.web_client_id.as_ref()?;
        let title = self.settings.title.as_deref().unwrap_or(&self.settings.prefix);
        Some((&self.settings.prefix, title))
    }

    fn client(&self) -> &str {
        self.settings.web_client_id.as_deref().unwrap_or_default()
    }

    fn endpoints(&self) -> Result<SignInEndpoints, String> {
        self.cached_keys().endpoints.clone().ok_or_else(|| {
            let (_, title) = self.title().unwrap_or_default();
            format!("{title} is currently unreachable. Try again in a minute.")
        })
    }

    /// Builds the authorization URL with these parameters.
    pub(in crate::auth) fn sign_in_url(&self, parameters: &[(&str, &str)]) -> Result<Url, String> {
        let mut url = self.endpoints()?.authorization;
        url.query_pairs_mut().append_pair("client_id", self.client()).extend_pairs(parameters);
        // Without this request, a provider with several levels of assurance signs users in at its lowest.
        if !self.settings.second_factor_acr.is_empty() {
            url.query_pairs_mut().append_pair("acr_values", &self.settings.second_factor_acr.join(" "));
        }
        Ok(url)
    }

    /// Turns the issuer's error response into a message for the user.
    pub(in crate::auth) fn sign_in_error_message(&self, error: &str, description: Option<&str>) -> String {
        let short = |text: &str| text.chars().filter(|one| !one.is_control()).take(300).collect::<String>();
        let detail = short(description.unwrap_or(error));
        tracing::warn!(issuer = self.settings.url.text, error = short(error), detail, "sign-in failed");
        let (_, title) = self.title().unwrap_or_default();
        match error {
            "access_denied" => format!(
                "{title} did not sign you in: {detail}. Sign in again, or contact the administrator of that account."
            ),
            _ => format!(
                "{title} did not sign you in: {detail}. If this happens again, contact the operator of this cloud."
            ),
        }
    }

    /// Exchanges a code and returns the user's subject, proof and names.
    pub(in crate::auth) async fn identify(
        &self,
        form: &[(&str, &str)],
        nonce: &str,
    ) -> Result<(String, Proof, Vec<String>), String> {
        let identified = async {
            let token = self.fetcher.exchange(&self.endpoints()?, form).await?;
            let (claims, _) = self.claims(&token, self.client()).await?;
            if claims.get("nonce").and_then(Value::as_str) != Some(nonce) {
                return Err("the ID token belongs to another sign-in attempt (nonce)".to_owned());
            }
            if claims.get("azp").is_some_and(|azp| azp != self.client()) {
                return Err("the ID token was issued to another client (azp)".to_owned());
            }
            let subject = format!("{}:{}", self.settings.prefix, self.subject(&claims)?);
            Ok((subject, factors::proof_of(&claims, &self.settings.second_factor_acr), names(&claims)))
        };
        identified.await.map_err(|why: String| {
            tracing::warn!(issuer = self.settings.url.text, why, "sign-in failed");
            let (_, title) = self.title().unwrap_or_default();
            format!(
                "{title} authenticated you, but this cloud cannot use its response. Report this to the operator: {why}"
            )
        })
    }
}

fn names(claims: &Map<String, Value>) -> Vec<String> {
    NAME_CLAIMS.iter().filter_map(|claim| claims.get(*claim)?.as_str()).map(str::to_owned).collect()
}

//! Finds the SSH login name of a guest. [`rempart_api::login`] has the rules.

use rempart_api::rescue::RescueStatus;
use rempart_api::{Kind, ResourceView, StringMap, Urn, login};

use crate::plumbing::failure::Result;
use crate::plumbing::session::{Session, referred};
pub(crate) use login::ANNOTATION;

/// Parses a login name argument.
pub(crate) fn parse(text: &str) -> std::result::Result<String, String> {
    if !login::is_valid(text) {
        return Err(
            "a login name has 1 to 32 letters, digits, _, . and -, and must not start with . or -".to_owned()
        );
    }
    Ok(text.to_owned())
}

/// Returns the login name for an image.
pub(crate) fn of_image(image: &ResourceView) -> String {
    login::of_image(&image.metadata.name, image.annotations.as_ref().unwrap_or(&StringMap::default()))
        .to_owned()
}

fn by_name(image: &str) -> String {
    login::of_image(image, &StringMap::default()).to_owned()
}

/// Returns the login name for an instance. Falls back to its image if `run` did not create it.
pub(super) async fn of_instance(
    session: &Session<'_>,
    instance: &Urn,
    view: &ResourceView,
) -> Result<String> {
    if let Some(rescue) = RescueStatus::of(view) {
        return Ok(rescue.login_name);
    }
    if let Some(name) = view.annotations.as_ref().and_then(login::annotated) {
        return Ok(name.to_owned());
    }
    let source = match referred(&view.spec["bootVolume"]["deviceRef"], Kind::BlockStorage, instance) {
        Some(volume) => session.find(&volume).await?.map(|view| (volume, view)),
        None => None,
    };
    let image =
        source.and_then(|(volume, view)| referred(&view.spec["sourceImageRef"], Kind::Image, &volume));
    let Some(image) = image else { return Ok(by_name("")) };
    Ok(match session.find(&image).await? {
        Some(view) => of_image(&view),
        None => by_name(image.name()),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn login_name_comes_from_annotation_or_image_name() {
        let image = |name: &str, annotations: serde_json::Value| -> ResourceView {
            let metadata = json!({
                "name": name, "apiVersion": "v1", "kind": "k", "provider": "p", "resource": "r", "ref": "f", "verb": "GET",
            });
            serde_json::from_value(json!({ "metadata": metadata, "annotations": annotations, "spec": {} }))
                .unwrap()
        };
        for (name, user) in [
            ("debian", "debian"),
            ("debian-12", "debian"),
            ("ubuntu24.04", "ubuntu"),
            ("tiny", "root"),
            ("debianish", "root"),
        ] {
            assert_eq!(of_image(&image(name, json!({}))), user, "{name}");
        }
        assert_eq!(of_image(&image("debian", json!({ ANNOTATION: "admin" }))), "admin");
        assert_eq!(of_image(&image("debian", json!({ ANNOTATION: "-oProxyCommand=x" }))), "debian");
    }

    #[test]
    fn login_name_rejects_options_and_addresses() {
        for bad in ["", "-l", "a b", "a@b", ".x", "x\ny", &"x".repeat(33)] {
            assert!(parse(bad).is_err(), "{bad:?}");
        }
        assert_eq!(parse("cloud-user"), Ok("cloud-user".to_owned()));
    }
}

use super::*;

/// Builds a document as libvirt 9 writes it, reduced to the relevant parts.
fn document(model: &str, features: &str, usable: &[&str]) -> String {
    let models = ["Westmere", "Haswell-noTSX", "Cascadelake-Server-noTSX", "EPYC-Rome"].map(|name| {
        let usable = if usable.contains(&name) { "yes" } else { "no" };
        format!("<model usable='{usable}' vendor='Intel'>{name}</model>")
    });
    format!(
        "<domainCapabilities><path>/usr/bin/qemu-system-x86_64</path><cpu>\
         <mode name='host-passthrough' supported='yes'><enum name='hostPassthroughMigratable'><value>on</value></enum></mode>\
         <mode name='host-model' supported='yes'><model fallback='forbid'>{model}</model><vendor>Intel</vendor>{features}</mode>\
         <mode name='custom' supported='yes'>{}</mode></cpu><memoryBacking supported='yes'/></domainCapabilities>",
        models.concat()
    )
}

#[test]
fn only_fully_usable_cpu_models_are_offered() {
    let read = DomainCapabilities::read(&document("Haswell", "", &["Westmere", "Haswell-noTSX"])).unwrap();
    assert_eq!(read.cpu_models(), ["Westmere", "Haswell-noTSX"]);
}

#[test]
fn extra_model_elements_of_libvirt_11_are_ignored() {
    let blocked = "<model usable='no' vendor='Intel' canonical='Haswell-v1'>Haswell</model><blockers model='Haswell'>\
                   <feature name='hle'/></blockers><model usable='yes' vendor='AMD'>EPYC</model>";
    let document =
        document("EPYC", "", &[]).replace("<model usable='no' vendor='Intel'>Westmere</model>", blocked);
    assert_eq!(DomainCapabilities::read(&document).unwrap().cpu_models(), ["EPYC"]);
}

#[test]
fn cpu_flags_exclude_those_the_host_lacks() {
    let features = "<feature policy='require' name='md-clear'/><feature policy='disable' name='pcid'/>";
    let read = DomainCapabilities::read(&document("Haswell", features, &[])).unwrap();
    assert_eq!(
        read.host_cpu().unwrap(),
        "<cpu><arch>x86_64</arch><model>Haswell</model><feature policy=\"require\" name=\"md-clear\"/>\
         <feature policy=\"disable\" name=\"pcid\"/></cpu>"
    );
    let expanded = "<cpu mode='custom' match='exact'><model fallback='forbid'>Haswell</model><vendor>Intel</vendor>\
                    <feature policy='require' name='aes'/><feature policy='require' name='md-clear'/>\
                    <feature policy='require' name='pcid'/><feature policy='require' name='spec-ctrl'/></cpu>";
    assert_eq!(read.cpu_features(expanded).unwrap(), ["spec-ctrl", "md-clear"]);
}

#[test]
fn machine_types_are_versioned_and_of_this_architecture() {
    let document = "<capabilities><host/><guest><os_type>hvm</os_type><arch name='i686'><machine>pc-q35-9.9</machine></arch></guest>\
                    <guest><os_type>hvm</os_type><arch name='x86_64'><machine maxCpus='255'>pc-i440fx-7.2</machine>\
                    <machine canonical='pc-q35-7.2' maxCpus='288'>q35</machine><machine maxCpus='288'>pc-q35-7.2</machine>\
                    <machine>pc-q35-rhel9.4.0</machine><machine>pc-q35-10.0</machine>\
                    <domain type='kvm'><machine>pc-q35-7.2</machine></domain></arch></guest></capabilities>";
    assert_eq!(machine_types(document).unwrap(), ["pc-q35-10.0", "pc-q35-7.2"]);
}

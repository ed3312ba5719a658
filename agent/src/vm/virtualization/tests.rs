//! Captured where the name says so: `cpuinfo-kvm-pvm.txt` and `capabilities-kvm.xml` are the development machine's
//! (which shows that libvirt does offer KVM there); the others are written after machines of their kind.

use super::*;

const KVM_PVM: &str = include_str!("../testdata/virtualization/cpuinfo-kvm-pvm.txt");
const INTEL: &str = include_str!("../testdata/virtualization/cpuinfo-intel.txt");
const NESTED_AMD: &str = include_str!("../testdata/virtualization/cpuinfo-nested-amd.txt");
const WITH_KVM: &str = include_str!("../testdata/virtualization/capabilities-kvm.xml");
const WITHOUT_KVM: &str = include_str!("../testdata/virtualization/capabilities-emulation-only.xml");

fn check(
    (cpuinfo, device, implementations, capabilities): (&str, KvmDevice, &[&str], &str),
    acceleration: Acceleration,
    reason: &str,
) {
    let facts = HostFacts {
        cpuinfo: cpuinfo.into(),
        device,
        implementations: implementations.iter().map(|&name| name.to_owned()).collect(),
        capabilities: capabilities.into(),
    };
    assert_eq!(decide(&facts), AccelerationChoice { acceleration, reason: reason.into() });
}

#[test]
fn bare_metal_host_uses_kvm() {
    check(
        (INTEL, KvmDevice::Available, &["kvm_intel"], WITH_KVM),
        Acceleration::Kvm,
        "CPU flags have vmx, /dev/kvm exists (kvm_intel), libvirt offers KVM: guests run on the CPU",
    );
}

#[test]
fn nested_host_uses_kvm() {
    check(
        (NESTED_AMD, KvmDevice::Available, &["kvm_amd"], WITH_KVM),
        Acceleration::Kvm,
        "CPU flags have svm, /dev/kvm exists (kvm_amd), libvirt offers KVM: guests run on the CPU (nested: this host \
         is a guest itself)",
    );
}

#[test]
fn kvm_pvm_falls_back_to_emulation() {
    check(
        (KVM_PVM, KvmDevice::Available, &["kvm_pvm"], WITH_KVM),
        Acceleration::Emulation,
        "CPU flags lack vmx and svm; /dev/kvm exists (kvm_pvm): guests run emulated",
    );
}

#[test]
fn missing_device_falls_back_to_emulation() {
    check(
        (INTEL, KvmDevice::Missing, &[], WITHOUT_KVM),
        Acceleration::Emulation,
        "CPU flags have vmx, but /dev/kvm does not exist: load the kernel module kvm_intel: guests run emulated",
    );
    check(
        (KVM_PVM, KvmDevice::Missing, &[], WITHOUT_KVM),
        Acceleration::Emulation,
        "CPU flags lack vmx and svm; /dev/kvm does not exist: guests run emulated",
    );
}

#[test]
fn denied_device_falls_back_to_emulation() {
    check(
        (INTEL, KvmDevice::Refused("Permission denied (os error 13)".into()), &["kvm_intel"], WITHOUT_KVM),
        Acceleration::Emulation,
        "CPU flags have vmx, but /dev/kvm cannot be opened (Permission denied (os error 13)): guests run emulated",
    );
}

#[test]
fn device_denied_to_qemu_falls_back_to_emulation() {
    check(
        (INTEL, KvmDevice::Available, &["kvm_intel"], WITHOUT_KVM),
        Acceleration::Emulation,
        "CPU flags have vmx and /dev/kvm exists (kvm_intel), but libvirt does not offer KVM: grant QEMU's user access to the \
         device, then restart libvirtd: guests run emulated",
    );
}

#[test]
fn kvm_for_another_architecture_is_not_kvm() {
    let foreign = WITH_KVM.replace("name='x86_64'", "name='riscv64'");
    assert!(offers_kvm(WITH_KVM).unwrap());
    assert!(!offers_kvm(&foreign).unwrap());
    assert!(!offers_kvm("<capabilities/>").unwrap());
}

#[test]
fn invalid_capabilities_fall_back_to_emulation() {
    let facts = HostFacts {
        cpuinfo: INTEL.into(),
        device: KvmDevice::Available,
        implementations: Vec::new(),
        capabilities: "<capabilities><guest></capabilities>".into(),
    };
    assert_eq!(decide(&facts).acceleration, Acceleration::Emulation);
}

#[test]
fn cpu_flags_match_whole_words_on_every_cpu() {
    assert!(has_flag(INTEL, "vmx"));
    assert!(!has_flag(INTEL, "vm"));
    // This flag appears only in "vmx flags".
    assert!(!has_flag(INTEL, "shadow_vmcs"));
    let one_without = INTEL.replacen(" vmx ", " ", 1);
    assert!(!has_flag(&one_without, "vmx"));
    assert!(!has_flag("", "vmx"));
}

#[test]
fn device_check_opens_the_file() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(KvmDevice::open(&directory.path().join("kvm")), KvmDevice::Missing);
    assert!(matches!(KvmDevice::open(directory.path()), KvmDevice::Refused(_)));
}

#[test]
fn cpu_vendor_is_read_from_cpuinfo() {
    for (cpuinfo, vendor) in [(INTEL, "GenuineIntel"), (NESTED_AMD, "AuthenticAMD"), ("", "")] {
        let facts = HostFacts {
            cpuinfo: cpuinfo.into(),
            device: KvmDevice::Available,
            implementations: Vec::new(),
            capabilities: String::new(),
        };
        assert_eq!(facts.cpu_vendor(), vendor);
    }
}

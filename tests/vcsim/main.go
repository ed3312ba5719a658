// Command rempart-vcsim runs govmomi's simulator for tests/tests/volumes/vsphere.rs.
//
//	rempart-vcsim vcenter|esxi PASSWORD
//
// It prints "ready ADDRESS THUMBPRINT", and then "call METHOD" for each call. Its guests are:
//
//	Web 50%   stopped, with web.raw from the current directory as a flat disk; the first download of that breaks off
//	db        stopped, with a snapshot; its export is db.vmdk, and the first one breaks off
//	raw       stopped, with a raw device mapping
//	busy      running, with an address
//
// Sixty more fill several pages of a query. The simulator has no exports and serves files without a login, so this program adds both.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/vmware/govmomi"
	"github.com/vmware/govmomi/find"
	"github.com/vmware/govmomi/object"
	"github.com/vmware/govmomi/simulator"
	"github.com/vmware/govmomi/vim25/methods"
	"github.com/vmware/govmomi/vim25/mo"
	"github.com/vmware/govmomi/vim25/soap"
	"github.com/vmware/govmomi/vim25/types"
)

var background = context.Background()

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func wait(task *object.Task, err error) *types.TaskInfo {
	return must(must(task, err).WaitForResult(background))
}

// exportable adds ExportVm to a guest.
type exportable struct {
	*simulator.VirtualMachine
	device types.HttpNfcLeaseDeviceUrl
}

func (guest *exportable) ExportVm(ctx *simulator.Context, _ *types.ExportVm) soap.HasFault {
	nvram := types.HttpNfcLeaseDeviceUrl{Key: "/vm/nvram", Url: "https://*/missing"}
	lease := &simulator.HttpNfcLease{HttpNfcLease: mo.HttpNfcLease{
		State: types.HttpNfcLeaseStateReady,
		Info:  &types.HttpNfcLeaseInfo{DeviceUrl: []types.HttpNfcLeaseDeviceUrl{nvram, guest.device}},
	}}
	ctx.Session.Put(lease)
	return &methods.ExportVmBody{Res: &types.ExportVmResponse{Returnval: lease.Reference()}}
}

// createGuest creates a stopped guest with one NIC and disks of these sizes, whose files are in a directory of this name.
func createGuest(finder *find.Finder, name, directory string, network object.NetworkReference, mac byte, diskBytes ...int64) *object.VirtualMachine {
	datastore := must(finder.DefaultDatastore(background))
	var devices object.VirtualDeviceList
	controller := must(devices.CreateSCSIController("pvscsi"))
	devices = append(devices, controller)
	for number, size := range diskBytes {
		path := datastore.Path(fmt.Sprintf("%s/disk %d.vmdk", directory, number))
		disk := devices.CreateDisk(controller.(types.BaseVirtualController), datastore.Reference(), path)
		disk.CapacityInKB = size / 1024
		devices = append(devices, disk)
	}
	nic := must(devices.CreateEthernetCard("vmxnet3", must(network.EthernetCardBackingInfo(background))))
	card := nic.(types.BaseVirtualEthernetCard).GetVirtualEthernetCard()
	card.AddressType, card.MacAddress = "manual", fmt.Sprintf("00:50:56:00:00:%02x", mac)
	spec := types.VirtualMachineConfigSpec{
		Name: name, GuestId: "debian12_64Guest", NumCPUs: 1, MemoryMB: 1024,
		Files:        &types.VirtualMachineFileInfo{VmPathName: datastore.Path(directory + "/guest.vmx")},
		DeviceChange: must(append(devices, nic).ConfigSpec(types.VirtualDeviceConfigSpecOperationAdd)),
	}
	folder := must(must(finder.DefaultDatacenter(background)).Folders(background)).VmFolder
	pool := must(finder.ResourcePoolList(background, "*"))[0]
	created := wait(folder.CreateVM(background, spec, pool, nil)).Result.(types.ManagedObjectReference)
	return object.NewVirtualMachine(folder.Client(), created)
}

// serveOnceBroken serves a file, but only half of it in the first response.
func serveOnceBroken(path string, endsCleanly bool) http.HandlerFunc {
	var requests atomic.Int32
	return func(response http.ResponseWriter, request *http.Request) {
		if requests.Add(1) > 1 {
			if wanted := request.Header.Get("Range"); wanted != "" {
				fmt.Println("resumed at", wanted)
			}
			http.ServeFile(response, request, path)
			return
		}
		file := must(os.Open(path))
		defer file.Close()
		_, _ = io.CopyN(response, file, must(file.Stat()).Size()/2)
		if !endsCleanly {
			panic(http.ErrAbortHandler)
		}
	}
}

func main() {
	isVCenter, password := os.Args[1] == "vcenter", os.Args[2]
	model := simulator.ESX()
	if isVCenter {
		model = simulator.VPX()
		model.Folder, model.Cluster = 1, 0
	}
	model.Machine = 60
	check(model.Create())
	service, registry := model.Service, model.Map()
	service.TLS = new(tls.Config)
	service.Listen = &url.URL{Host: "127.0.0.1:0", User: url.UserPassword("ada@vsphere.local", password)}
	server := service.NewServer()
	finder := find.NewFinder(must(govmomi.NewClient(background, server.URL, true)).Client)
	datacenter := must(finder.DefaultDatacenter(background))
	finder.SetDatacenter(datacenter)

	front := must(finder.Network(background, "VM Network"))
	back, dataCentrePath := front, "ha-datacenter"
	if isVCenter {
		back = must(finder.Network(background, "DC0_DVPG0"))
		dataCentrePath = "F0/R&D Lab"
	}
	web := createGuest(finder, "web", "web #1", back, 1, must(os.Stat("web.raw")).Size())
	db := createGuest(finder, "db", "db", front, 2, must(os.Stat("db.raw")).Size())
	raw := createGuest(finder, "raw", "raw", front, 3, 1<<20, 1<<20)
	busy := createGuest(finder, "busy", "busy", front, 4, 1<<20)
	wait(busy.PowerOn(background))

	// The simulator has no calls for these changes.
	state := func(guest *object.VirtualMachine) *simulator.VirtualMachine {
		return registry.Get(guest.Reference()).(*simulator.VirtualMachine)
	}
	disk := func(guest *object.VirtualMachine, number int) *types.VirtualDisk {
		return object.VirtualDeviceList(state(guest).Config.Hardware.Device).SelectByType((*types.VirtualDisk)(nil))[number].(*types.VirtualDisk)
	}
	state(web).Name = "Web 50%25"
	disk(db, 0).Backing.(*types.VirtualDiskFlatVer2BackingInfo).Parent = new(types.VirtualDiskFlatVer2BackingInfo)
	disk(raw, 1).Backing = new(types.VirtualDiskRawDiskMappingVer1BackingInfo)
	state(busy).Guest.Net = []types.GuestNicInfo{{DeviceConfigId: 4000, IpAddress: []string{"192.0.2.7", "fe80::7"}}}
	device := types.HttpNfcLeaseDeviceUrl{Key: "/vm/ParaVirtualSCSIController0:0", Url: "https://*/export/disk-0.vmdk"}
	if isVCenter {
		registry.Get(back.Reference()).(*simulator.DistributedVirtualPortgroup).Name = "Back%2fEnd"
		// As after the import of a switch, the port group's key differs from its ID.
		registry.Get(back.Reference()).(*simulator.DistributedVirtualPortgroup).Key = "dvportgroup-9000"
		nic := object.VirtualDeviceList(state(web).Config.Hardware.Device).SelectByType((*types.VirtualEthernetCard)(nil))[0]
		nic.GetVirtualDevice().Backing.(*types.VirtualEthernetCardDistributedVirtualPortBackingInfo).Port.PortgroupKey = "dvportgroup-9000"
		registry.Get(datacenter.Reference()).(*simulator.Datacenter).Name = filepath.Base(dataCentrePath)
		// Under this name, the server counts as the guest's ESXi host.
		device.Url = strings.Replace(device.Url, "*", "localhost:"+server.URL.Port(), 1)
		device.SslThumbprint = server.CertificateInfo().ThumbprintSHA1
	}

	flat, export := serveOnceBroken("web.raw", false), serveOnceBroken("db.vmdk", true)
	service.ServeMux.HandleFunc("/folder/{directory}/{file}", func(response http.ResponseWriter, request *http.Request) {
		switch _, err := request.Cookie(soap.SessionCookieName); {
		case err != nil:
			response.WriteHeader(http.StatusUnauthorized)
		case request.URL.Query().Get("dcPath") != dataCentrePath || request.Method != http.MethodGet:
			response.WriteHeader(http.StatusNotFound)
		case request.URL.Path == "/folder/web #1/disk 0-flat.vmdk":
			flat(response, request)
		default:
			service.ServeDatastore(response, request)
		}
	})
	service.ServeMux.HandleFunc("/export/", func(response http.ResponseWriter, request *http.Request) {
		if _, err := request.Cookie(soap.SessionCookieName); err == nil && isVCenter {
			fmt.Println("call with the session of vCenter to another host")
		}
		export(response, request)
	})
	registry.Handler = func(_ *simulator.Context, method *simulator.Method) (mo.Reference, types.BaseMethodFault) {
		// The simulator queries itself through these two.
		if method.Name != "RetrieveProperties" && method.Name != "FindByInventoryPath" {
			fmt.Println("call", method.Name)
		}
		if method.Name == "ExportVm" && method.This == db.Reference() {
			// The simulator would otherwise prefer the guest in its registry.
			method.This.Value = "exportable"
			return &exportable{state(db), device}, nil
		}
		return nil, nil
	}
	fmt.Println("ready", server.URL.Host, server.CertificateInfo().ThumbprintSHA256)
	select {}
}

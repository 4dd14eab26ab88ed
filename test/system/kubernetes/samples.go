// Writes objects as Kubernetes stores them, each beside its JSON, for test/data/kubernetes. In a folder with a go.mod that requires k8s.io/api and
// k8s.io/apimachinery v0.37.2: go run samples.go FOLDER
package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	apps "k8s.io/api/apps/v1"
	certificates "k8s.io/api/certificates/v1"
	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func pointer[T any](v T) *T { return &v }

func main() {
	at := meta.NewTime(time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC))
	micro := meta.NewMicroTime(time.Date(2026, 3, 4, 5, 6, 7, 123456000, time.UTC))
	metadata := func(name string) meta.ObjectMeta {
		return meta.ObjectMeta{
			Name: name, Namespace: "default", UID: "0b4e", ResourceVersion: "7", Generation: 3, CreationTimestamp: at,
			Labels: map[string]string{"app": "shop", "tier": ""}, Annotations: map[string]string{"note": "Zoë"},
			ManagedFields: []meta.ManagedFieldsEntry{{
				Manager: "kubectl", Operation: "Apply", Time: &at, FieldsType: "FieldsV1", FieldsV1: &meta.FieldsV1{Raw: []byte(`{"f:spec":{}}`)},
			}},
		}
	}
	pod := core.PodSpec{
		Containers: []core.Container{{
			Name: "web", Image: "nginx:1", Args: []string{"-g", "daemon off;"},
			Ports: []core.ContainerPort{{Name: "http", ContainerPort: 80, Protocol: "TCP"}},
			Env: []core.EnvVar{{Name: "KEY", ValueFrom: &core.EnvVarSource{SecretKeyRef: &core.SecretKeySelector{
				LocalObjectReference: core.LocalObjectReference{Name: "keys"}, Key: "key", Optional: pointer(false),
			}}}},
			Resources: core.ResourceRequirements{Limits: core.ResourceList{"cpu": resource.MustParse("500m"), "memory": resource.MustParse("64Mi")}},
			LivenessProbe: &core.Probe{
				ProbeHandler:  core.ProbeHandler{HTTPGet: &core.HTTPGetAction{Path: "/", Port: intstr.FromString("http")}},
				PeriodSeconds: 10,
			},
		}},
		Volumes:                       []core.Volume{{Name: "tmp", VolumeSource: core.VolumeSource{EmptyDir: &core.EmptyDirVolumeSource{}}}},
		TerminationGracePeriodSeconds: pointer(int64(0)),
		NodeName:                      "n1",
	}
	selector := &meta.LabelSelector{MatchLabels: map[string]string{"app": "shop"}}
	objects := map[string]runtime.Object{
		"pod": &core.Pod{TypeMeta: meta.TypeMeta{APIVersion: "v1", Kind: "Pod"}, ObjectMeta: metadata("web"), Spec: pod,
			Status: core.PodStatus{Phase: "Running", StartTime: &at, PodIP: "10.0.0.1"}},
		"deployment": &apps.Deployment{TypeMeta: meta.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"}, ObjectMeta: metadata("web"),
			Spec: apps.DeploymentSpec{Replicas: pointer(int32(0)), Selector: selector,
				Template: core.PodTemplateSpec{ObjectMeta: meta.ObjectMeta{Labels: selector.MatchLabels}, Spec: pod},
				Strategy: apps.DeploymentStrategy{Type: "RollingUpdate", RollingUpdate: &apps.RollingUpdateDeployment{
					MaxSurge: pointer(intstr.FromString("25%")), MaxUnavailable: pointer(intstr.FromInt32(1))}}}},
		"secret": &core.Secret{TypeMeta: meta.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: metadata("keys"), Type: "Opaque",
			Data: map[string][]byte{"key": {0, 1, 0xff}}},
		"lease": &coordination.Lease{TypeMeta: meta.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"}, ObjectMeta: metadata("holder"),
			Spec: coordination.LeaseSpec{HolderIdentity: pointer("me"), LeaseDurationSeconds: pointer(int32(15)), RenewTime: &micro}},
		"ingress": &networking.Ingress{TypeMeta: meta.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"}, ObjectMeta: metadata("in"),
			Spec: networking.IngressSpec{Rules: []networking.IngressRule{{Host: "shop.example", IngressRuleValue: networking.IngressRuleValue{
				HTTP: &networking.HTTPIngressRuleValue{Paths: []networking.HTTPIngressPath{{Path: "/", PathType: pointer(networking.PathTypePrefix),
					Backend: networking.IngressBackend{Service: &networking.IngressServiceBackend{Name: "web",
						Port: networking.ServiceBackendPort{Number: 80}}}}}}}}}}},
		"request": &certificates.CertificateSigningRequest{
			TypeMeta: meta.TypeMeta{APIVersion: "certificates.k8s.io/v1", Kind: "CertificateSigningRequest"}, ObjectMeta: metadata("csr"),
			Spec: certificates.CertificateSigningRequestSpec{Request: []byte("x"), SignerName: "s", Username: "u",
				Extra: map[string]certificates.ExtraValue{"scopes": {"a", "b"}}}},
	}
	for name, object := range objects {
		var stored bytes.Buffer
		serializer := protobuf.NewSerializer(nil, nil)
		if err := serializer.Encode(object, &stored); err != nil {
			panic(err)
		}
		text, err := json.MarshalIndent(object, "", "  ")
		if err != nil {
			panic(err)
		}
		folder := os.Args[1]
		for file, content := range map[string][]byte{name + ".bin": stored.Bytes(), name + ".json": append(text, '\n')} {
			if err := os.WriteFile(filepath.Join(folder, file), content, 0o644); err != nil {
				panic(err)
			}
		}
	}
}

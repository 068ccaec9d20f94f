package record

import "maps"

// Manifest is a stored document in the form that can be applied.
type Manifest struct {
	APIVersion string           `json:"apiVersion"`
	Kind       string           `json:"kind"`
	Metadata   ManifestMetadata `json:"metadata"`
	Spec       any              `json:"spec"`
}

// ManifestMetadata is the metadata section of a document.
type ManifestMetadata struct {
	Name    string            `json:"name"`
	Version string            `json:"version,omitempty"`
	Source  *Source           `json:"source,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
}

func manifest(kind string, metadata ManifestMetadata, spec any) Manifest {
	return Manifest{APIVersion: "replicante.io/v1", Kind: kind, Metadata: metadata, Spec: spec}
}

// Manifest is the playbook as it was applied.
func (p *Playbook) Manifest() Manifest {
	kind, spec := "Playbook", p.Spec
	if IsCampaign(spec) {
		kind, spec = KindCampaign, maps.Clone(spec)
		delete(spec, "kind")
	}
	return manifest(kind, ManifestMetadata{p.Name, p.Version, p.Source, p.Labels}, spec)
}

// Manifest is the document of the cluster as it was applied.
func (c *Cluster) Manifest() Manifest {
	return manifest("Cluster", ManifestMetadata{Name: c.Name, Labels: c.Labels}, c.Spec)
}

// Manifest is the schedule as it was applied, with its defaults.
func (s *Schedule) Manifest() Manifest {
	var spec any = s.Spec
	if s.Spec.Cron == "" { // API responses always include "cron", but a document that has "at" must omit it
		spec = struct {
			ScheduleSpec
			Cron string `json:"cron,omitempty"`
		}{ScheduleSpec: s.Spec}
	}
	return manifest("Schedule", ManifestMetadata{Name: s.Name, Labels: s.Labels}, spec)
}

// Manifest is the freeze as it was applied.
func (f *Freeze) Manifest() Manifest {
	return manifest("Freeze", ManifestMetadata{Name: f.Name, Labels: f.Labels}, f.Spec)
}

// Manifests returns all documents in the form that can be applied.
func (d *Documents) Manifests() []Manifest {
	var all []Manifest
	for i := range d.Playbooks {
		all = append(all, d.Playbooks[i].Manifest())
	}
	for i := range d.Schedules {
		all = append(all, d.Schedules[i].Manifest())
	}
	for i := range d.Freezes {
		all = append(all, d.Freezes[i].Manifest())
	}
	for i := range d.Clusters {
		all = append(all, d.Clusters[i].Manifest())
	}
	return all
}

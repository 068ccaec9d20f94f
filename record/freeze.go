package record

import "time"

// Freeze is a change freeze. While it is in force, no run starts and no batch opens in the clusters that it selects.
type Freeze struct {
	Name      string            `json:"name"`
	Revision  int64             `json:"revision"` // starts at 1, and increases whenever a changed document is applied
	Labels    map[string]string `json:"labels,omitempty"`
	Spec      FreezeSpec        `json:"spec"`
	CreatedTS time.Time         `json:"created_ts"`
	UpdateTS  time.Time         `json:"update_ts"` // when the latest revision was applied
	// Now is computed by the API, and is not stored.
	Now *FreezeNow `json:"now,omitempty"`
}

// FreezeNow says whether a freeze is in force at the time of the response.
type FreezeNow struct {
	Holds bool `json:"holds"`
	// UntilTS is when an active freeze ends. It is nil if the freeze lasts until it is deleted.
	UntilTS *time.Time `json:"until_ts,omitempty"`
	// NextTS is when an inactive freeze next begins. It is nil if the freeze never begins again.
	NextTS *time.Time `json:"next_ts,omitempty"`
}

// FreezeSpec says which clusters are frozen, and when. A freeze with Windows is in force during those windows. Otherwise the fields
// From and To give its start and end. By default, it starts at once and lasts until it is deleted.
type FreezeSpec struct {
	Clusters []string   `json:"clusters"`           // patterns: * stands for any characters, ? for one
	Selector Selector   `json:"selector,omitempty"` // limits Clusters to the clusters with these labels
	From     *time.Time `json:"from,omitempty"`
	To       *time.Time `json:"to,omitempty"`
	Windows  []Window   `json:"windows,omitempty"`
	Reason   string     `json:"reason,omitempty"`
}

// Window is a recurring period. It opens whenever Cron matches, and stays open for the duration in For.
type Window struct {
	Cron     string `json:"cron"`
	For      string `json:"for"` // a duration, such as 6h
	TimeZone string `json:"time_zone"`
}

// Length returns how long the window stays open.
func (w *Window) Length() time.Duration { return durationOf(w.For) }

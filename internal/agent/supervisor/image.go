package supervisor

import (
	"context"
	"io"
)

// Imager is a Supervisor whose server comes from an image. An upgrade moves it to the image that its definition names.
type Imager interface {
	Supervisor
	// Images returns the image that the server has, and the name of the image that its definition names now. It fails, with advice, if the
	// server cannot be created anew. If the container is gone, the first result is zero, and last is the name that its image had, or "".
	Images(ctx context.Context, last string) (now Image, wanted string, err error)
	// Pull fetches what a name stands for in its registry. It moves no local tag, so no start gets that image by accident.
	Pull(ctx context.Context, name string) (Image, error)
	// ReadFile copies a file of an image. It runs nothing.
	ReadFile(ctx context.Context, image Image, path string, to io.Writer) error
	// Reload makes an edited definition that of the next start, so that the checks before the stop see it.
	Reload(ctx context.Context) error
	// Replace moves the local tag, and creates and starts the server anew. It returns the name under which it keeps the old image, unless
	// that has no name.
	Replace(ctx context.Context, o Order, now, next Image) (kept string, err error)
}

// Image is a local image. The agent stores it.
type Image struct {
	Name string `json:"name"`
	ID   string `json:"id"`
	// Digest is the same on all machines. It is empty for an image that no registry has.
	Digest string `json:"digest,omitempty"`
	// Facts has its variables, its labels and TagFact. One of them usually has the server's version.
	Facts map[string]string `json:"facts,omitempty"`
}

// ImageSetting is the setting of a Fault that only says that the definition names another image.
const ImageSetting = "image"

// TagFact is the key of an image's tag among its facts.
const TagFact = " tag"

// ImageChange says that the server's next container would have another image. Next has no ID if that image has yet to be pulled.
type ImageChange struct {
	Now, Next Image
	When      When
}

package problem

// The error codes that the API itself returns. They are stable. `make generated` copies the comments here and in record/code.go into
// docs/reference/codes.md.

// Errors of HTTP requests.
const (
	CodeBadRequest           = "bad_request"            // The request is invalid. The message names the invalid part.
	CodeNoSuchPath           = "no_such_path"           // The API has no such path.
	CodeMethodNotAllowed     = "method_not_allowed"     // The path does not support this HTTP method.
	CodeUnsupportedMediaType = "unsupported_media_type" // The body has the wrong content type.
	CodeBodyTooLarge         = "body_too_large"         // The body is too large.
	CodeRequestTimeout       = "request_timeout"        // The body did not arrive in time.
	CodeCrossOrigin          = "cross_origin"           // The request comes from a web page of another origin.
	CodeForeignHost          = "foreign_host"           // The request's `Host` header is not one of the server's names. See `api.hosts`.
	CodeTooOld               = "too_old"                // The calling program is more than one release older than the control plane.
	CodeBadCursor            = "bad_cursor"             // The cursor is invalid. Use the `next_cursor` of the previous page, or for events the `seq` of an event.
	CodeBadIdempotencyKey    = "bad_idempotency_key"    // The `Idempotency-Key` is not valid.
	CodeIdempotencyKeyReused = "idempotency_key_reused" // The `Idempotency-Key` was used for another request.
	CodeInvalidPlaybook      = "invalid_playbook"       // A document is invalid. The `problems` field has the details.
	CodeNoPlaybook           = "no_playbook"            // The text contains no playbook or other document.
	CodeDocumentChanged      = "document_changed"       // A stored document does not have the revision that `base` names. Nothing was stored.
	CodeNotStorable          = "not_storable"           // The primary store refused the write, for example because the params are too large. Nothing was written.
	CodeExists               = "exists"                 // The token already exists, or the name of a joining node is already taken.

	CodeUnauthenticated     = "unauthenticated"      // The request has no valid token or certificate.
	CodeForbidden           = "forbidden"            // The caller lacks the role that the message names.
	CodeBadCaller           = "bad_caller"           // The `Replicante-On-Behalf-Of` header is not a valid user name, or the caller of a forwarded request cannot be read.
	CodeTooManyRequests     = "too_many_requests"    // The login failed, and this address has had too many failed logins within a minute.
	CodeNoProvider          = "no_provider"          // The installation has no OpenID provider.
	CodeProviderUnavailable = "provider_unavailable" // The OpenID provider, or the issuer of a signed token, does not answer.
	CodeLoginRefused        = "login_refused"        // The browser's login was refused, or took too long. The replicore process's log says why.
	CodeNoAuthority         = "no_authority"         // The replicore process has no certificate authority (`ca`), or cannot read it.
	CodeNodeDisabled        = "node_disabled"        // The certificate belongs to a node that is disabled or forgotten.
	CodeNodeReplaced        = "node_replaced"        // The certificate was issued before its node was replaced.
	CodeNotKnown            = "not_known"            // The certificate cannot be renewed, because its node is unknown.

	CodeBusy              = "busy"               // The replicore process has reached a limit. Try again after `Retry-After`, or at another one.
	CodeNotLeader         = "not_leader"         // This replicore process is not the leader. Try again.
	CodeLeaderUnreachable = "leader_unreachable" // The replicore process cannot reach the leader. Try again.
	CodeInDoubt           = "in_doubt"           // The write may have taken effect. Repeat it with the same `Idempotency-Key`.
	CodeStoreUnavailable  = "store_unavailable"  // The primary store did not answer in time. Try again.
	CodeStoreUnusable     = "store_unusable"     // The primary store answers, but cannot be used.
	CodeTimeout           = "timeout"            // The store or the leader did not answer in time. Try again.
	CodeNotReady          = "not_ready"          // The replicore process is not ready. Only `/readyz` returns this code.
	CodeInternal          = "internal"           // An internal error. The replicore process's log has the details.
)

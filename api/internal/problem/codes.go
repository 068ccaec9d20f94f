package problem

// The codes of the answers that the API makes itself. They are stable. make generated copies their comments into
// docs/reference/codes.md, like those in record/code.go.

// Errors of HTTP requests.
const (
	CodeBadRequest           = "bad_request"            // Something in the request is not valid. The text says what.
	CodeNoSuchPath           = "no_such_path"           // The API has no such path.
	CodeMethodNotAllowed     = "method_not_allowed"     // The path does not take this method.
	CodeUnsupportedMediaType = "unsupported_media_type" // The body has the wrong content type.
	CodeBodyTooLarge         = "body_too_large"         // The body is too large.
	CodeRequestTimeout       = "request_timeout"        // The body did not arrive in time.
	CodeCrossOrigin          = "cross_origin"           // The request comes from a web page of another origin.
	CodeForeignHost          = "foreign_host"           // The request names a host that the server does not answer to. See `api.hosts`.
	CodeBadCursor            = "bad_cursor"             // The cursor is not that of an earlier page, or not the `seq` of an event.
	CodeBadIdempotencyKey    = "bad_idempotency_key"    // The `Idempotency-Key` is not valid.
	CodeIdempotencyKeyReused = "idempotency_key_reused" // The `Idempotency-Key` was used for another request.
	CodeInvalidPlaybook      = "invalid_playbook"       // The text has problems. See `problems`.
	CodeNoPlaybook           = "no_playbook"            // The text contains no playbook or other document.
	CodeNotStorable          = "not_storable"           // The primary store refuses the write, such as params that are too large. Nothing was written.
	CodeExists               = "exists"                 // The token to create, or the name of a node that joins, is already known.

	CodeUnauthenticated     = "unauthenticated"      // The request has no valid token or certificate.
	CodeForbidden           = "forbidden"            // The caller lacks the role that the message names.
	CodeBadCaller           = "bad_caller"           // The user on whose behalf a program asks cannot be recorded.
	CodeTooManyRequests     = "too_many_requests"    // The login is not valid, and this address sent too many such requests within a minute.
	CodeNoProvider          = "no_provider"          // The installation has no OpenID provider.
	CodeProviderUnavailable = "provider_unavailable" // The OpenID provider, or the issuer of a signed token, does not answer.
	CodeLoginRefused        = "login_refused"        // The browser's login was refused, or took too long. The replica's log says why.
	CodeNoAuthority         = "no_authority"         // The replica has no `ca`, or cannot read it.
	CodeNodeDisabled        = "node_disabled"        // The certificate belongs to a node that is disabled or forgotten.
	CodeNodeReplaced        = "node_replaced"        // The certificate is from before its node was replaced.
	CodeNotKnown            = "not_known"            // The certificate is not renewed, because its node is not known.

	CodeBusy              = "busy"               // The replica has reached a limit. Try again after `Retry-After`, or at another replica.
	CodeNotLeader         = "not_leader"         // This replica does not lead. Try again.
	CodeLeaderUnreachable = "leader_unreachable" // The replica cannot reach the leader. Try again.
	CodeInDoubt           = "in_doubt"           // The write may have taken effect. Repeat it with the same `Idempotency-Key`.
	CodeStoreUnavailable  = "store_unavailable"  // The primary store did not answer in time. Try again.
	CodeStoreUnusable     = "store_unusable"     // The primary store answers, but cannot be used.
	CodeTimeout           = "timeout"            // The store or the leader did not answer in time. Try again.
	CodeNotReady          = "not_ready"          // The answer of `/readyz` while the replica is not ready.
	CodeInternal          = "internal"           // A defect. The replica's log says more.
)

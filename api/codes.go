package api

// The codes of the answers that the API makes itself. They are stable. make generated writes their comments into
// docs/reference/codes.md, as it does those of record/code.go.

// Errors of HTTP requests.
const (
	codeBadRequest           = "bad_request"            // Something in the request is not valid. The text says what.
	codeNoSuchPath           = "no_such_path"           // The API has no such path.
	codeMethodNotAllowed     = "method_not_allowed"     // The path does not take this method.
	codeUnsupportedMediaType = "unsupported_media_type" // The body has the wrong content type.
	codeBodyTooLarge         = "body_too_large"         // The body is too large.
	codeRequestTimeout       = "request_timeout"        // The body did not arrive in time.
	codeCrossOrigin          = "cross_origin"           // The request comes from a web page of another origin.
	codeForeignHost          = "foreign_host"           // The request names a host that the server does not answer to. See `api.hosts`.
	codeBadCursor            = "bad_cursor"             // The cursor is not that of an earlier page, or not the `seq` of an event.
	codeBadIdempotencyKey    = "bad_idempotency_key"    // The `Idempotency-Key` is not valid.
	codeIdempotencyKeyReused = "idempotency_key_reused" // The `Idempotency-Key` was used for another request.
	codeInvalidPlaybook      = "invalid_playbook"       // The text has problems. See `problems`.
	codeNoPlaybook           = "no_playbook"            // The text contains no playbook or other document.
	codeNotStorable          = "not_storable"           // The primary store refuses the write, such as params that are too large. Nothing was written.
	codeExists               = "exists"                 // The token to create is already known. Make another one.

	codeUnauthenticated     = "unauthenticated"      // The request has no valid token or certificate.
	codeForbidden           = "forbidden"            // The caller lacks the role that the message names.
	codeBadCaller           = "bad_caller"           // The user on whose behalf a program asks cannot be recorded.
	codeTooManyRequests     = "too_many_requests"    // The login is not valid, and this address sent too many such requests within a minute.
	codeNoProvider          = "no_provider"          // The installation has no OpenID provider.
	codeProviderUnavailable = "provider_unavailable" // The OpenID provider, or the issuer of a signed token, does not answer.
	codeLoginRefused        = "login_refused"        // The browser's login was refused, or took too long. The replica's log says why.
	codeNoAuthority         = "no_authority"         // The replica has no `ca`, or cannot read it.
	codeNodeDisabled        = "node_disabled"        // The certificate belongs to a node that is disabled or forgotten.
	codeNotKnown            = "not_known"            // The certificate is not renewed, because its node is not known.

	codeBusy              = "busy"               // The replica has reached a limit. Try again after `Retry-After`, or at another replica.
	codeNotLeader         = "not_leader"         // This replica does not lead. Try again.
	codeLeaderUnreachable = "leader_unreachable" // The replica cannot reach the leader. Try again.
	codeInDoubt           = "in_doubt"           // The write may have taken effect. Repeat it with the same `Idempotency-Key`.
	codeStoreUnavailable  = "store_unavailable"  // The primary store did not answer in time. Try again.
	codeStoreUnusable     = "store_unusable"     // The primary store answers, but cannot be used.
	codeTimeout           = "timeout"            // The store or the leader did not answer in time. Try again.
	codeNotReady          = "not_ready"          // The answer of `/readyz` while the replica is not ready.
	codeInternal          = "internal"           // A defect. The replica's log says more.
)

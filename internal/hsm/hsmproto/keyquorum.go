package hsmproto

// KeyQuorum has the numbers of approvals that a secret or private key needs: both are 2 to MaxQuorum, or the key has no quorum. A key gets
// them when it is made, and keeps them.
//
// Manage is for ChangeKey, ShareKey, WrapKey and UnwrapKey, and Use for OpSignApproved. HSMs refuse all other uses of such a key.
type KeyQuorum struct {
	Manage int `cbor:"1,keyasint"`
	Use    int `cbor:"2,keyasint"`
}

// HasQuorum is true in Key.Attributes if the key has a quorum. A reply has Key.Quorum only if the
// request asks for it or sets it.
const HasQuorum = "has-quorum"

// SignApprovedRequest signs with a key that has a quorum. The reply is a CryptReply. The token is spent even if the reply is lost.
type SignApprovedRequest struct {
	Sign     CryptRequest `cbor:"1,keyasint"` // names the key by its Reference
	Approval Approval     `cbor:"2,keyasint"`
}

// OpKeyApprovers lists the keys that have a quorum, one page at a time. Like OpQuorum it needs no login, so it shows no attribute of a key.
const OpKeyApprovers Op = 80

// KeyApproversRequest requests the page that follows a key.
type KeyApproversRequest struct {
	After uint64 `cbor:"1,keyasint,omitempty"` // a reference
}

// KeyApproversReply has keys in the order of their references. It is empty after the last page.
type KeyApproversReply struct {
	Keys []KeyApprovers `cbor:"1,keyasint"`
}

// KeyApprovers names the users whose signatures count for a key.
type KeyApprovers struct {
	Reference uint64   `cbor:"1,keyasint"`
	Owner     string   `cbor:"2,keyasint"`
	Quorum    int      `cbor:"3,keyasint"` // the higher of the key's two values
	Users     []string `cbor:"4,keyasint"`
}

package zmtp

// Sealed is the former name of [Encrypted].
//
// Deprecated: Use [Encrypted].
const Sealed = Encrypted

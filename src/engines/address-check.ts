import { X509Certificate } from 'node:crypto'

/** The option `checkServerIdentity` of `tls.connect`. Node.js has checked who signed the certificate before it asks. */
export type IdentityCheck = (name: string, certificate: { readonly raw: Uint8Array }) => Error | undefined

/** Accepts a certificate for one of these IP addresses, or for `name`. For client libraries that do not tell TLS which address they dial. */
export function addressCheck(addresses: readonly string[], name?: string): IdentityCheck {
  return (_, { raw }) => {
    const certificate = new X509Certificate(raw)
    if (addresses.some((address) => hasAddress(certificate, address))) return undefined
    if (name !== undefined && certificate.checkHost(name) !== undefined) return undefined
    const names = certificate.subjectAltName ?? certificate.subject
    return new Error(`the server's certificate is for ${names}, not for ${addresses.join(' or ')}`)
  }
}

function hasAddress(certificate: X509Certificate, address: string): boolean {
  try {
    return certificate.checkIP(address) !== undefined
  } catch {
    // It only looks like an address.
    return false
  }
}

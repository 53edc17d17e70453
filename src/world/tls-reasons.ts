const foreignAuthority =
  'its certificate does not come from the authority that is trusted here: is the CA file (--tls-ca, ALTHING_TLS_CA) that of this cluster?'
const noTls = 'it does not speak TLS: is the port right, and are its connections secured?'

/** An explanation and advice for each of OpenSSL's common error codes. */
const reasons: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED:
    'its certificate has expired: renew it; if it has not, set the clock of this machine right',
  CERT_NOT_YET_VALID: 'its certificate is not valid yet: are the clocks of both machines right?',
  CERT_REVOKED: 'its certificate has been revoked: it needs a new one',
  CERT_SIGNATURE_FAILURE: foreignAuthority,
  DEPTH_ZERO_SELF_SIGNED_CERT: foreignAuthority,
  SELF_SIGNED_CERT_IN_CHAIN: foreignAuthority,
  UNABLE_TO_GET_ISSUER_CERT: foreignAuthority,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: foreignAuthority,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: foreignAuthority,
  ERR_SSL_WRONG_VERSION_NUMBER: noTls,
  ERR_SSL_HTTP_REQUEST: noTls,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: noTls,
}

/** Explains why a certificate was rejected, given OpenSSL's code. */
export function certificateReason(code: string): string {
  return reasons[code] ?? `its certificate is refused: ${code}`
}

/** Explains a TLS failure, as OpenSSL's own messages are cryptic. Returns `undefined` for any other error. */
export function tlsReason(error: Error, hint: string): string | undefined {
  const { code = '' } = error as NodeJS.ErrnoException
  const known = reasons[code]
  if (known !== undefined) return known
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `${error.message.replace(/\.$/, '')}: use a name that the certificate has, or state it (ALTHING_TLS_SERVER_NAME)`
  return code.startsWith('ERR_SSL') || code === 'EPROTO'
    ? `the secure handshake failed (${code}): ${hint}`
    : undefined
}

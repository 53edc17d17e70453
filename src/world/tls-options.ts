import { invalidArgument } from '../core/contracts/errors.ts'

/** TLS settings, with either certificates or a shared secret. */
export type TlsOptions = CertificateTls | SecretTls

/**
 * TLS with certificates. A node needs all three files. A client needs `caFile`, plus its own certificate if
 * the nodes require one. Changed files are reloaded for new connections.
 */
export interface CertificateTls {
  /** The path of a PEM file with the trusted CA certificates. */
  readonly caFile: string
  /** The path of a PEM file with this process's certificate, followed by any intermediates. */
  readonly certFile?: string
  /** The path of a PEM file with the private key for `certFile`. */
  readonly keyFile?: string
  /**
   * Whether clients must present a certificate. With `'optional'`, a client without one needs a token or
   * password, and has no access while access control is off. Nodes always need one. Default: `'required'`.
   */
  readonly clientCertificates?: 'required' | 'optional'
  /** The common names or DNS names accepted in a node's certificate. Default: the common name in `certFile`. */
  readonly nodeNames?: readonly string[]
  /** The name to expect in server certificates. Default: the host being connected to. */
  readonly serverName?: string
}

/**
 * TLS 1.3 with a pre-shared secret and forward secrecy, instead of certificates. To rotate secrets, list one
 * per line: all are accepted, and the first is used to connect. A cluster secret (at least 16 bytes) works
 * for nodes and clients. A client secret (see `clientSecretOf`) works only for clients.
 */
export type SecretTls =
  | { readonly secret: string; readonly secretFile?: undefined }
  | { readonly secretFile: string; readonly secret?: undefined }

export function isSecretTls(options: TlsOptions): options is SecretTls {
  const { secret, secretFile } = options as SecretTls
  return secret !== undefined || secretFile !== undefined
}

/** Throws `invalid-argument` if the settings are incomplete or contradictory. */
export function validateTls(options: TlsOptions): void {
  if (isSecretTls(options)) {
    const hasBoth = options.secret !== undefined && options.secretFile !== undefined
    if (hasBoth || (options.secret ?? options.secretFile) === undefined)
      throw invalidArgument('tls', Object.keys(options), 'either `secret` or `secretFile`')
    return
  }
  if (typeof options.caFile !== 'string' || options.caFile === '')
    throw invalidArgument('tls.caFile', options.caFile, 'the path of a PEM file')
  if ((options.certFile === undefined) !== (options.keyFile === undefined))
    throw invalidArgument('tls.keyFile', options.keyFile, 'given together with tls.certFile, or not at all')
}

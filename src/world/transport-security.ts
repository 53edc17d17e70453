// Secures connections with TLS, by certificates or by a shared secret, and identifies the other side.
import { X509Certificate } from 'node:crypto'
import type tls from 'node:tls'
import { errorText } from '../core/base/error-text.ts'
import { AlthingError, invalidArgument } from '../core/contracts/errors.ts'
import type { ConnectionIdentity, Logger } from '../core/contracts/world.ts'
import { type KeyRole, keysOf, type SharedKey } from './cluster-secret.ts'
import { FreshFiles } from './fresh-files.ts'
import { readPlainBytes } from './input-file.ts'
import { pskClientOptions, PskServer } from './pre-shared-keys.ts'
import { certificateReason } from './tls-reasons.ts'
import {
  type CertificateTls,
  isSecretTls,
  type SecretTls,
  type TlsOptions,
  validateTls,
} from './tls-options.ts'

/** How a listener secures the sockets that it accepts. */
export interface ServerSecurity {
  /** Throws `invalid-argument` if a node (the default role) lacks its certificate or the cluster secret. */
  serverOptions(as?: KeyRole): tls.TlsOptions
  /** Updates a server to the files' current contents. */
  refresh(server: tls.Server): void
  /** Returns the identity of an accepted connection's peer, or the reason to refuse it. */
  identify(socket: tls.TLSSocket): ConnectionIdentity | string
}

/** Adds the client's side: how to secure outgoing connections, and identify the server. */
export interface TransportSecurity extends ServerSecurity {
  hasCertificateFor?(ip: string): boolean
  /** Throws `invalid-argument` if the settings do not allow connecting in this role. */
  clientOptions(host: string, as: KeyRole): tls.ConnectionOptions
  /** The identity of the server, which the handshake has verified. */
  dialled(socket: tls.TLSSocket, as: KeyRole): ConnectionIdentity
  /** Advice for when the other side closes the connection without a reason. */
  refusalHint(): string
  /** Checks the files for changes now. */
  reload(): void
}

export const maxHandshakeMs = 5_000

/** Throws `invalid-argument` if a file cannot be read, or its content is invalid. */
export function createTransportSecurity(options: TlsOptions, logger: Logger): TransportSecurity {
  validateTls(options)
  return isSecretTls(options) ? new SecretSecurity(options, logger) : new CertificateSecurity(options, logger)
}

class SecretSecurity implements TransportSecurity {
  readonly #keys: FreshFiles<readonly SharedKey[]>
  readonly #server = new PskServer(
    (identity) => this.#keys.value.find((each) => each.identity === identity),
    ({ key }) => key,
  )

  constructor(options: SecretTls, logger: Logger) {
    const { secret, secretFile } = options
    const paths = secretFile === undefined ? [] : [secretFile]
    // This skips our usual text decoding, so that the same file gives the same key in every release.
    const read = (path: string): string => readPlainBytes(path).toString()
    this.#keys = new FreshFiles(paths, ([text]) => keysOf(text ?? secret ?? ''), logger, read)
  }

  serverOptions(as: KeyRole = 'node'): tls.TlsOptions {
    this.#keyFor(as)
    return { ...this.#server.options, handshakeTimeout: maxHandshakeMs }
  }

  /** There is nothing to update, since each handshake looks up the keys. */
  refresh(): void {}

  identify(socket: tls.TLSSocket): ConnectionIdentity | string {
    const key = this.#server.provedBy(socket)
    return key === undefined ? 'it presented no pre-shared key' : identityOf(key.role)
  }

  clientOptions(_host: string, as: KeyRole): tls.ConnectionOptions {
    const { key, identity } = this.#keyFor(as)
    return pskClientOptions(identity, key)
  }

  /** A peer that knows the clients' key may be another client. Only the nodes' key proves a node. */
  dialled(_socket: tls.TLSSocket, as: KeyRole): ConnectionIdentity {
    return identityOf(as)
  }

  refusalHint(): string {
    return 'check that both sides use the same secret'
  }

  reload(): void {
    this.#keys.reload()
  }

  #keyFor(role: KeyRole): SharedKey {
    const key = this.#keys.value.find((each) => each.role === role)
    if (key !== undefined) return key
    throw invalidArgument(
      'secret',
      'a client secret',
      'the cluster secret, because a node cannot use a client secret',
    )
  }
}

function identityOf(role: KeyRole): ConnectionIdentity {
  return { kind: 'secret', name: role, isNode: role === 'node' }
}

interface Certificates {
  readonly context: { readonly ca: string; readonly cert?: string; readonly key?: string }
  readonly own: X509Certificate | undefined
  readonly nodeNames: ReadonlySet<string>
}

class CertificateSecurity implements TransportSecurity {
  readonly #options: CertificateTls
  readonly #files: FreshFiles<Certificates>
  /** The certificates that each server currently uses. */
  readonly #served = new WeakMap<tls.Server, Certificates>()

  constructor(options: CertificateTls, logger: Logger) {
    this.#options = options
    const { caFile, certFile, keyFile } = options
    const paths = certFile === undefined || keyFile === undefined ? [caFile] : [caFile, certFile, keyFile]
    this.#files = new FreshFiles(
      paths,
      (contents) => {
        const certificates = certificatesOf(options, contents)
        const problem = validityProblem(certificates.own)
        if (problem !== undefined)
          logger.log(
            'warn',
            "this process's certificate is expired or not yet valid, so peers will reject it",
            { file: certFile, reason: problem },
          )
        return certificates
      },
      logger,
    )
  }

  hasCertificateFor(ip: string): boolean {
    return this.#files.value.own?.checkIP(ip.replace(/%.*/, '')) !== undefined
  }

  serverOptions(as: KeyRole = 'node'): tls.TlsOptions {
    const { context } = this.#files.value
    if (as === 'node' && context.cert === undefined) throw noCertificate('accept connections')
    return {
      ...context,
      minVersion: 'TLSv1.2',
      requestCert: true,
      // `identify` checks the certificate, since a client may be allowed to have none.
      rejectUnauthorized: false,
      handshakeTimeout: maxHandshakeMs,
    }
  }

  refresh(server: tls.Server): void {
    const current = this.#files.value
    if (this.#served.get(server) === current) return
    if (this.#served.has(server)) server.setSecureContext({ ...current.context, minVersion: 'TLSv1.2' })
    this.#served.set(server, current)
  }

  identify(socket: tls.TLSSocket): ConnectionIdentity | string {
    return shownIdentity(socket, this.#options.clientCertificates, this.#files.value.nodeNames)
  }

  clientOptions(host: string, as: KeyRole): tls.ConnectionOptions {
    const { context, nodeNames } = this.#files.value
    if (as === 'node' && context.cert === undefined) throw noCertificate('connect to other nodes')
    const { serverName } = this.#options
    return {
      ...context,
      minVersion: 'TLSv1.2',
      ...(serverName === undefined ? {} : { servername: serverName }),
      checkServerIdentity: (_name, certificate) => {
        const problem = process
          .getBuiltinModule('node:tls')
          .checkServerIdentity(serverName ?? host, certificate)
        if (problem !== undefined || as === 'client') return problem
        if (namesOf(certificate).some((name) => nodeNames.has(name))) return undefined
        return new Error("the peer's certificate has none of the names allowed for a node")
      },
    }
  }

  dialled(socket: tls.TLSSocket): ConnectionIdentity {
    return certifiedIdentity(socket, this.#files.value.nodeNames)
  }

  refusalHint(): string {
    const { own } = this.#files.value
    if (own === undefined) return 'does the server require a certificate (ALTHING_TLS_CERT, ALTHING_TLS_KEY)?'
    const { certFile } = this.#options
    const problem = validityProblem(own)
    return problem === undefined ? `does it accept the certificate in ${certFile}?` : `${certFile} ${problem}`
  }

  reload(): void {
    this.#files.reload()
  }
}

function noCertificate(purpose: string): AlthingError {
  const allowed = `the path of this node's certificate, which it needs to ${purpose}`
  return invalidArgument('tls.certFile', undefined, allowed)
}

/** Returns the identity in an accepted connection's certificate, or the reason to refuse it. */
export function shownIdentity(
  socket: tls.TLSSocket,
  rule: CertificateTls['clientCertificates'],
  nodeNames: ReadonlySet<string>,
): ConnectionIdentity | string {
  if (socket.getPeerX509Certificate() === undefined)
    return rule === 'optional'
      ? { kind: 'anonymous', name: '', isNode: false }
      : 'it presented no certificate'
  if (!socket.authorized) return certificateReason(String(socket.authorizationError))
  return certifiedIdentity(socket, nodeNames)
}

function certifiedIdentity(socket: tls.TLSSocket, nodeNames: ReadonlySet<string>): ConnectionIdentity {
  const names = namesOf(socket.getPeerCertificate())
  return { kind: 'certificate', name: names[0] ?? '', isNode: names.some((name) => nodeNames.has(name)) }
}

function certificatesOf(options: CertificateTls, [ca = '', cert, key]: readonly string[]): Certificates {
  const own = cert === undefined ? undefined : parseCertificate(options.certFile ?? '', cert)
  const context = { ca, ...(cert === undefined || key === undefined ? {} : { cert, key }) }
  try {
    // This throws for a key that does not match the certificate, and for a half-written PEM file.
    process.getBuiltinModule('node:tls').createSecureContext(context)
  } catch (cause) {
    throw new AlthingError('invalid-argument', `the certificates cannot be used: ${errorText(cause)}`, {
      cause,
      outcome: 'none',
    })
  }
  parseCertificate(options.caFile, ca)
  const ownName = /^CN=(.+)$/m.exec(own?.subject ?? '')?.[1]
  return { context, own, nodeNames: new Set(options.nodeNames ?? (ownName === undefined ? [] : [ownName])) }
}

/** Describes the problem if the certificate is not valid now, by this machine's clock. */
function validityProblem(own: X509Certificate | undefined): string | undefined {
  if (own === undefined) return undefined
  if (Date.parse(own.validTo) < Date.now()) return `has expired on ${own.validTo}: renew it`
  if (Date.parse(own.validFrom) > Date.now())
    return `is valid only from ${own.validFrom} on: is the clock of this machine right?`
  return undefined
}

function parseCertificate(path: string, pem: string): X509Certificate {
  try {
    return new X509Certificate(pem)
  } catch (cause) {
    throw new AlthingError('invalid-argument', `${path} contains no PEM certificate`, {
      cause,
      outcome: 'none',
    })
  }
}

/** The common name, then the DNS names. Quoted names are skipped, since no name of ours needs quotes. */
function namesOf(certificate: tls.PeerCertificate): string[] {
  const common: unknown = certificate.subject?.CN
  const dns = (certificate.subjectaltname ?? '')
    .split(', ')
    .flatMap((entry) => /^DNS:([A-Za-z0-9._-]+)$/.exec(entry)?.[1] ?? [])
  return [...(typeof common === 'string' ? [common] : []), ...dns]
}

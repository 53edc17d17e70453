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
  /** Throws `invalid-argument` when a node, the default, lacks its certificate or the cluster secret. */
  serverOptions(as?: KeyRole): tls.TlsOptions
  /** Brings a server up to what the files hold now. */
  refresh(server: tls.Server): void
  /** Who is at the other end of an accepted connection; a text: why it is refused. */
  identify(socket: tls.TLSSocket): ConnectionIdentity | string
}

/** How sockets become secured connections: what TLS is told, and what it has found out about the other side. */
export interface TransportSecurity extends ServerSecurity {
  hasCertificateFor?(ip: string): boolean
  /** Throws `invalid-argument` when what is configured does not suffice to dial so. */
  clientOptions(host: string, as: KeyRole): tls.ConnectionOptions
  /** Who was dialled: the handshake has checked it. */
  dialled(socket: tls.TLSSocket, as: KeyRole): ConnectionIdentity
  /** What to look at when the other side closes the connection and does not say why. */
  refusalHint(): string
  /** Looks at the files now. */
  reload(): void
}

export const maxHandshakeMs = 5_000

/** Throws `invalid-argument`: a file cannot be read, or its content makes no sense. */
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
    // Its bytes are not decoded as other files are: in every release the same file must give the same key.
    const read = (path: string): string => readPlainBytes(path).toString()
    this.#keys = new FreshFiles(paths, ([text]) => keysOf(text ?? secret ?? ''), logger, read)
  }

  serverOptions(as: KeyRole = 'node'): tls.TlsOptions {
    this.#keyFor(as)
    return { ...this.#server.options, handshakeTimeout: maxHandshakeMs }
  }

  /** The keys are looked up for each handshake. */
  refresh(): void {}

  identify(socket: tls.TLSSocket): ConnectionIdentity | string {
    const key = this.#server.provedBy(socket)
    return key === undefined ? 'it presented no pre-shared key' : identityOf(key.role)
  }

  clientOptions(_host: string, as: KeyRole): tls.ConnectionOptions {
    const { key, identity } = this.#keyFor(as)
    return pskClientOptions(identity, key)
  }

  /** One that knows the clients' key may be another client: only the nodes' key proves a node. */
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
  /** What each server was last brought up to. */
  readonly #served = new WeakMap<tls.Server, Certificates>()

  constructor(options: CertificateTls, logger: Logger) {
    this.#options = options
    const { caFile, certFile, keyFile } = options
    const paths = certFile === undefined || keyFile === undefined ? [caFile] : [caFile, certFile, keyFile]
    this.#files = new FreshFiles(
      paths,
      (contents) => {
        const certificates = certificatesOf(options, contents)
        const trouble = troubleWith(certificates.own)
        if (trouble !== undefined)
          logger.log(
            'warn',
            "this process's certificate is expired or not yet valid, so peers will reject it",
            {
              file: certFile,
              reason: trouble,
            },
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
    if (as === 'node' && context.cert === undefined)
      throw invalidArgument(
        'tls.certFile',
        undefined,
        "the path of this node's certificate, which it needs to accept connections",
      )
    return {
      ...context,
      minVersion: 'TLSv1.2',
      requestCert: true,
      // Judged in `identify`, where a client may be allowed to have none.
      rejectUnauthorized: false,
      handshakeTimeout: maxHandshakeMs,
    }
  }

  refresh(server: tls.Server): void {
    const now = this.#files.value
    if (this.#served.get(server) === now) return
    if (this.#served.has(server)) server.setSecureContext({ ...now.context, minVersion: 'TLSv1.2' })
    this.#served.set(server, now)
  }

  identify(socket: tls.TLSSocket): ConnectionIdentity | string {
    return shownIdentity(socket, this.#options.clientCertificates, this.#files.value.nodeNames)
  }

  clientOptions(host: string, as: KeyRole): tls.ConnectionOptions {
    const { context, nodeNames } = this.#files.value
    if (as === 'node' && context.cert === undefined)
      throw invalidArgument(
        'tls.certFile',
        undefined,
        "the path of this node's certificate, which it needs to connect to other nodes",
      )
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
    const trouble = troubleWith(own)
    return trouble === undefined ? `does it accept the certificate in ${certFile}?` : `${certFile} ${trouble}`
  }

  reload(): void {
    this.#files.reload()
  }
}

/** Who is at the other end of an accepted connection, by its certificate; a text: why it is refused. */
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
  const own = cert === undefined ? undefined : parsed(options.certFile ?? '', cert)
  const context = { ca, ...(cert === undefined || key === undefined ? {} : { cert, key }) }
  try {
    // Refuses a key that does not belong to the certificate, and PEM that is half written.
    process.getBuiltinModule('node:tls').createSecureContext(context)
  } catch (cause) {
    const reason = errorText(cause)
    throw new AlthingError('invalid-argument', `the certificates cannot be used: ${reason}`, {
      cause,
      outcome: 'none',
    })
  }
  parsed(options.caFile, ca)
  const ownName = /^CN=(.+)$/m.exec(own?.subject ?? '')?.[1]
  return { context, own, nodeNames: new Set(options.nodeNames ?? (ownName === undefined ? [] : [ownName])) }
}

/** By the clock of this machine. */
function troubleWith(own: X509Certificate | undefined): string | undefined {
  if (own === undefined) return undefined
  if (Date.parse(own.validTo) < Date.now()) return `has expired on ${own.validTo}: renew it`
  if (Date.parse(own.validFrom) > Date.now())
    return `is valid only from ${own.validFrom} on: is the clock of this machine right?`
  return undefined
}

function parsed(path: string, pem: string): X509Certificate {
  try {
    return new X509Certificate(pem)
  } catch (cause) {
    throw new AlthingError('invalid-argument', `${path} contains no PEM certificate`, {
      cause,
      outcome: 'none',
    })
  }
}

/** The common name first, then the DNS names. Names in quotes have characters that no name of ours has: they are passed over. */
function namesOf(certificate: tls.PeerCertificate): string[] {
  const common: unknown = certificate.subject?.CN
  const dns = (certificate.subjectaltname ?? '')
    .split(', ')
    .flatMap((entry) => /^DNS:([A-Za-z0-9._-]+)$/.exec(entry)?.[1] ?? [])
  return [...(typeof common === 'string' ? [common] : []), ...dns]
}

import { X509Certificate } from 'node:crypto'
import { createSecureContext, type SecureContext } from 'node:tls'
import { errorText } from '../../../core/base/error-text.ts'
import { AlthingError, invalidArgument } from '../../../core/contracts/errors.ts'
import type { ServerCertificate, ServerTls } from '../../../core/contracts/http.ts'
import type { Logger } from '../../../core/contracts/world.ts'
import { FreshFiles } from '../../../world/fresh-files.ts'

/** A loaded certificate. `cert` and `key` are kept for the server's default context, which takes only PEM. */
export interface ServedCertificate {
  readonly cert: string
  readonly key: string
  readonly context: SecureContext
  readonly names: X509Certificate
}

/** The gateway's TLS certificates, chosen by host name, and reloaded when their files change. */
export class ServerCertificates {
  readonly #certificates: readonly FreshFiles<ServedCertificate>[]

  constructor({ certificates }: ServerTls, logger: Logger) {
    if (!Array.isArray(certificates) || certificates.length === 0)
      throw invalidArgument('tls.certificates', certificates, 'a list of one certificate or more')
    this.#certificates = certificates.map((given, i) => freshOf(given, `tls.certificates[${i}]`, logger))
  }

  /** The default, for clients that name no host. It is the same object until its files change. */
  get first(): ServedCertificate {
    return (this.#certificates[0] as FreshFiles<ServedCertificate>).value
  }

  for(host: string): ServedCertificate {
    const fitting = this.#certificates.find(({ value }) => value.names.checkHost(host) !== undefined)
    return fitting?.value ?? this.first
  }
}

function freshOf(given: ServerCertificate, field: string, logger: Logger): FreshFiles<ServedCertificate> {
  const { certFile, keyFile, cert, key } = (given ?? {}) as Partial<Record<string, unknown>>
  if (isText(cert) && isText(key) && certFile === undefined && keyFile === undefined)
    return new FreshFiles([], () => servedOf(cert, key, field), logger)
  if (isText(certFile) && isText(keyFile) && cert === undefined && key === undefined)
    return new FreshFiles(
      [certFile, keyFile],
      ([text = '', secret = '']) => servedOf(text, secret, certFile),
      logger,
    )
  const fields = Object.keys(given ?? {}).join(', ')
  throw invalidArgument(field, fields, 'the paths certFile and keyFile, or the PEM strings cert and key')
}

function isText(value: unknown): value is string {
  return typeof value === 'string' && value !== ''
}

/** Loads a certificate. Throws for a key that does not match it, or for a half-written PEM file. */
function servedOf(cert: string, key: string, from: string): ServedCertificate {
  try {
    const context = createSecureContext({ cert, key, ...secureVersions })
    return { cert, key, context, names: new X509Certificate(cert) }
  } catch (cause) {
    const message = `the certificate of ${from} and its key cannot be used: ${errorText(cause)}`
    throw new AlthingError('invalid-argument', message, { cause, outcome: 'none' })
  }
}

export const secureVersions = { minVersion: 'TLSv1.2' } as const

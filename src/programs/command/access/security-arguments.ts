import type { RateLimitOptions } from '../../../cluster/access/rate-limits.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { NodeServerOptions } from '../../node/node-server.ts'
import type { TlsOptions } from '../../../world/tls-options.ts'
import { wholeNumber, certificateFiles } from '../../../cli/arguments.ts'
import type { Typed } from '../../../cli/command-form.ts'

/** The command-line options that secure a node: TLS or a shared secret, and rate limits. */
export const securityForm = {
  '--secret-file <file>': 'file with the cluster secret, which secures connections; the same on every node',
  '--tls-ca <file>': 'certificate authority of nodes and clients (PEM)',
  '--tls-cert <file>': 'certificate of this node (PEM)',
  '--tls-key <file>': 'private key for --tls-cert (PEM)',
  '--tls-clients <rule>': ['whether clients must present a certificate', undefined, ['required', 'optional']],
  '--tls-node-names <names>':
    'names accepted in the certificates of other nodes (default: the common name of --tls-cert)',
  '--http-cert <file>': 'certificate for HTTP (PEM; default: --tls-cert)',
  '--http-key <file>': 'private key for --http-cert (PEM)',
  '--http-insecure':
    'serve HTTP without TLS, to other machines too, and without a token unless $ALTHING_CONSOLE_TOKEN is set; for a proxy that adds TLS',
  '--requests-per-second <number>': 'request rate limit for each caller (default: no limit)',
  '--bytes-per-second <number>': 'limit on request bytes per second for each caller (default: no limit)',
} as const

type SecurityArguments = Typed<typeof securityForm>
type Security = Pick<NodeServerOptions, 'tls' | 'httpTls' | 'isHttpInsecure' | 'rateLimits'>

/** Converts these options to the node's settings. Throws `invalid-argument` if they contradict each other. */
export function securityFrom(given: SecurityArguments): Security {
  return {
    tls: tlsFrom(given),
    httpTls: certificateFiles('--http-', given.httpCert, given.httpKey),
    isHttpInsecure: given.httpInsecure,
    rateLimits: rateLimitsFrom(given),
  }
}

function tlsFrom(given: SecurityArguments): TlsOptions | undefined {
  const { secretFile, tlsCa, tlsCert, tlsKey, tlsClients, tlsNodeNames } = given
  const certificates = [tlsCa, tlsCert, tlsKey]
  const hasCertificates = certificates.some((each) => each !== undefined)
  if (secretFile !== undefined) {
    if (hasCertificates || tlsClients !== undefined || tlsNodeNames !== undefined)
      throw invalidArgument('--secret-file', secretFile, 'left out if you use --tls-…')
    return { secretFile }
  }
  if (tlsCa === undefined || tlsCert === undefined || tlsKey === undefined) {
    if (!hasCertificates && tlsClients === undefined && tlsNodeNames === undefined) return undefined
    throw invalidArgument(
      '--tls-ca',
      tlsCa ?? '(absent)',
      'given together with --tls-cert and --tls-key: a node needs all three',
    )
  }
  return {
    caFile: tlsCa,
    certFile: tlsCert,
    keyFile: tlsKey,
    clientCertificates: tlsClients,
    nodeNames: tlsNodeNames === undefined ? undefined : namesIn('--tls-node-names', tlsNodeNames),
  }
}

function namesIn(field: string, text: string): readonly string[] {
  const names = text.split(',').map((name) => name.trim())
  if (names.includes('')) throw invalidArgument(field, text, 'names separated by commas')
  return names
}

function rateLimitsFrom(given: SecurityArguments): RateLimitOptions | undefined {
  const { requestsPerSecond, bytesPerSecond } = given
  if (requestsPerSecond === undefined && bytesPerSecond === undefined) return undefined
  return {
    requestsPerSecond: wholeNumber('--requests-per-second', requestsPerSecond),
    bytesPerSecond: wholeNumber('--bytes-per-second', bytesPerSecond),
  }
}

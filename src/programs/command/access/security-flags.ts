import { isSecretTls, type TlsOptions } from '../../../world/tls-options.ts'

/** Returns the flags that secure a new node like the others, for a printed command. The paths are only examples. */
export function securityFlags(tls: TlsOptions | undefined): string {
  if (tls === undefined) return ''
  return isSecretTls(tls)
    ? ' --secret-file ./cluster.secret'
    : ' --tls-ca ./ca.pem --tls-cert ./node.pem --tls-key ./node.key'
}

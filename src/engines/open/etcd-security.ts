import { invalidArgument } from '../../core/contracts/errors.ts'
import type { EtcdStoreOptions } from '../etcd/etcd-store.ts'
import { isSecretTls } from '../../world/tls-options.ts'
import { type ClientSecurity, credentialsOf, tlsOf, pemContentsOf } from './client-security.ts'

type Environment = Readonly<Record<string, string | undefined>>

/**
 * How a client of etcd shows who it is, and how its connections are secured: by the same options and variables as a client of a cluster, as far as etcd knows such
 * things. It knows names with passwords, and certificates. Throws `invalid-argument`.
 */
export function etcdSecurityOf(
  options: ClientSecurity,
  env: Environment = process.env,
): Pick<EtcdStoreOptions, 'tls' | 'user'> {
  if (options.token !== undefined)
    throw invalidArgument('token', 'given', 'omitted: etcd takes `user` and `password`')
  if (options.secret !== undefined) throw invalidArgument('secret', 'given', 'omitted: etcd takes `tls`')
  // What is there for a cluster beside it says nothing to an etcd.
  const known = {
    ...env,
    ALTHING_TOKEN: undefined,
    ALTHING_SECRET: undefined,
    ALTHING_SECRET_FILE: undefined,
  }
  const { user: name, password } = credentialsOf(options, known) ?? {}
  const tls = tlsOf(options, known)
  return {
    ...(name === undefined || password === undefined ? {} : { user: { name, password } }),
    ...(tls === undefined || isSecretTls(tls)
      ? {}
      : { tls: { ...pemContentsOf(tls), files: tls, serverName: tls.serverName } }),
  }
}

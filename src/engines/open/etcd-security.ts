import { invalidArgument } from '../../core/contracts/errors.ts'
import type { EtcdStoreOptions } from '../etcd/etcd-store.ts'
import { isSecretTls } from '../../world/tls-options.ts'
import {
  type ClientSecurity,
  credentialsOf,
  type Environment,
  pemContentsOf,
  tlsOf,
} from './client-security.ts'

/** Reads etcd's login and TLS settings from a cluster client's options and variables. Throws `invalid-argument`. */
export function etcdSecurityOf(
  options: ClientSecurity,
  env: Environment = process.env,
): Pick<EtcdStoreOptions, 'tls' | 'user'> {
  if (options.token !== undefined)
    throw invalidArgument('token', 'given', 'omitted: etcd takes `user` and `password`')
  if (options.secret !== undefined) throw invalidArgument('secret', 'given', 'omitted: etcd takes `tls`')
  // Tokens and secrets in the environment are meant for an Althing cluster, so ignore them.
  const etcdEnv = {
    ...env,
    ALTHING_TOKEN: undefined,
    ALTHING_SECRET: undefined,
    ALTHING_SECRET_FILE: undefined,
  }
  const { user: name, password } = credentialsOf(options, etcdEnv) ?? {}
  const tls = tlsOf(options, etcdEnv)
  return {
    ...(name === undefined || password === undefined ? {} : { user: { name, password } }),
    ...(tls === undefined || isSecretTls(tls)
      ? {}
      : { tls: { ...pemContentsOf(tls), files: tls, serverName: tls.serverName } }),
  }
}

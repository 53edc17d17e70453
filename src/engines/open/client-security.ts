import type { Credentials } from '../../cluster/access/access-control.ts'
import { mapValues } from '../../core/base/map-values.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { readPlainFile } from '../../world/input-file.ts'
import type { CertificateTls, TlsOptions } from '../../world/tls-options.ts'

/** Credentials and TLS settings for a client. They are separate from the URL, since URLs end up in logs. */
export interface ClientSecurity {
  /** An API token, as printed by `althing access token create`. Default: `$ALTHING_TOKEN`. */
  readonly token?: string
  /** The user name, to sign in with `password` instead of a token. Default: `$ALTHING_USER`. */
  readonly user?: string
  /** The password of `user`. Default: `$ALTHING_PASSWORD`. */
  readonly password?: string
  /**
   * The client secret (`althing access client-secret`), if the cluster is secured with a shared secret.
   * Default: `$ALTHING_SECRET`, or the contents of `$ALTHING_SECRET_FILE`.
   */
  readonly secret?: string
  /**
   * The TLS certificates, if the servers use them. Default: the PEM files at `$ALTHING_TLS_CA`,
   * `$ALTHING_TLS_CERT` and `$ALTHING_TLS_KEY`.
   */
  readonly tls?: CertificateTls
}

const fields = { token: 'token', user: 'user', password: 'password' }
const variables = { token: 'ALTHING_TOKEN', user: 'ALTHING_USER', password: 'ALTHING_PASSWORD' }

export type Environment = Readonly<Record<string, string | undefined>>

/** Returns the login from the options or else the environment, if any. Throws `invalid-argument`. */
export function credentialsOf(
  options: ClientSecurity,
  env: Environment = process.env,
): Credentials | undefined {
  const fromEnvironment = mapValues(variables, (variable) => env[variable] || undefined)
  return credentialsIn(options) ?? credentialsIn(fromEnvironment, variables)
}

/** Returns the TLS settings from the options or else the environment, if any. Throws `invalid-argument`. */
export function tlsOf(
  options: Pick<ClientSecurity, 'secret' | 'tls'>,
  env: Environment = process.env,
): TlsOptions | undefined {
  const { secret, tls } = options
  if (secret !== undefined && tls !== undefined)
    throw invalidArgument(
      'secret',
      'given',
      'omitted when `tls` is set: use only one of them to secure connections',
    )
  if (secret !== undefined) return { secret }
  if (tls !== undefined) return tls
  if (isGiven(env['ALTHING_SECRET'])) return { secret: env['ALTHING_SECRET'] }
  if (isGiven(env['ALTHING_SECRET_FILE'])) return { secretFile: env['ALTHING_SECRET_FILE'] }
  const caFile = env['ALTHING_TLS_CA']
  if (!isGiven(caFile)) return undefined
  return {
    caFile,
    ...fieldIfGiven('certFile', env['ALTHING_TLS_CERT']),
    ...fieldIfGiven('keyFile', env['ALTHING_TLS_KEY']),
    ...fieldIfGiven('serverName', env['ALTHING_TLS_SERVER_NAME']),
  }
}

/** Reads the PEM files for `tls.connect`. Throws `invalid-argument`. */
export function pemContentsOf({ caFile, certFile, keyFile }: CertificateTls): {
  readonly ca: string
  readonly cert?: string
  readonly key?: string
} {
  return {
    ca: readPem('tls.caFile', caFile),
    ...(certFile === undefined ? {} : { cert: readPem('tls.certFile', certFile) }),
    ...(keyFile === undefined ? {} : { key: readPem('tls.keyFile', keyFile) }),
  }
}

function readPem(field: string, file: string): string {
  try {
    return readPlainFile(file)
  } catch (cause) {
    throw invalidArgument(field, file, `a PEM file that can be read (${String(cause)})`)
  }
}

/** Checks a login. `names` are the options or variables that it came from, for error messages. */
function credentialsIn({ token, user, password }: ClientSecurity, names = fields): Credentials | undefined {
  if (token !== undefined && (user !== undefined || password !== undefined))
    throw invalidArgument(names.token, 'given', `omitted when ${names.user} or ${names.password} is set`)
  if (user === undefined && password !== undefined)
    throw invalidArgument(names.user, 'absent', `given together with ${names.password}`)
  if (user !== undefined && password === undefined)
    throw invalidArgument(names.password, 'absent', `given together with ${names.user}`)
  if (token !== undefined) return { token: token.trim() }
  return user === undefined || password === undefined ? undefined : { user, password }
}

function fieldIfGiven<Name extends string>(
  name: Name,
  value: string | undefined,
): { readonly [Key in Name]?: string } {
  return isGiven(value) ? ({ [name]: value } as { [Key in Name]?: string }) : {}
}

function isGiven(value: string | undefined): value is string {
  return value !== undefined && value !== ''
}

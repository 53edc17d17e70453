import { createHash } from 'node:crypto'
import type { JSONWebKeySet, JWTHeaderParameters, JWTPayload } from 'jose'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { lateModule } from '../../../core/base/late-module.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { HttpHeaders } from '../../../core/contracts/http.ts'
import { minSecretBytes } from '../../../core/contracts/secret-text.ts'
import { maxIdentityLength } from './client-identity.ts'
import { cookieNamed } from '../header-fields.ts'

/** Configures how the gateway verifies JWTs to identify users. */
export interface TokenOptions {
  /** The content of a key file: a JWK set (JSON), or one public key (PEM). For tokens signed with RS256 or ES256. */
  readonly keys?: string
  /** The secrets that verify HS256 tokens, each at least 16 bytes long. */
  readonly secrets?: readonly string[]
  /** The claim that names the user. Default `sub`. */
  readonly claim?: string
  /** The cookie to read the token from if there is no `Authorization: Bearer` header. Default: none. */
  readonly cookie?: string
  /** Accepts only tokens with this `iss` claim. Default: any issuer. */
  readonly issuer?: string
  /** Accepts only tokens with this `aud` claim. Default: any audience. */
  readonly audience?: string
}

/** The token options after validation. `keys` has become either `keySet` or `publicKey`. */
export interface TokenConfig extends Pick<TokenOptions, 'cookie' | 'issuer' | 'audience'> {
  readonly keySet?: { readonly keys: readonly object[] }
  readonly publicKey?: string
  readonly secrets: readonly string[]
  readonly claim: string
}

/** Longer tokens are ignored. */
const maxTokenLength = 8 * 1024
/** How many verified tokens are cached, so that each is verified only once. */
const maxTokens = 10_000

/** Validates the options. Throws `invalid-argument`, which never includes a key. */
export function parseTokenOptions(options: TokenOptions): TokenConfig {
  if (typeof options !== 'object') throw invalidArgument('token', typeof options, 'an object')
  assertKnownOptions(options, ['keys', 'secrets', 'claim', 'cookie', 'issuer', 'audience'])
  const { keys, secrets = [], claim = 'sub', cookie, issuer, audience } = options
  const allowed = `strings of at least ${minSecretBytes} bytes`
  if (!Array.isArray(secrets)) throw invalidArgument('token.secrets', 'not a list', allowed)
  if (!secrets.every((secret) => typeof secret === 'string' && Buffer.byteLength(secret) >= minSecretBytes))
    throw invalidArgument('token.secrets', 'a list with a secret that is too short', allowed)
  if (keys === undefined && secrets.length === 0)
    throw invalidArgument('token', 'without keys and secrets', 'an object with keys or secrets')
  for (const [field, value] of Object.entries({ claim, cookie, issuer, audience }))
    if (value !== undefined && (typeof value !== 'string' || value === ''))
      throw invalidArgument(`token.${field}`, value, 'a non-empty string')
  return { ...keysIn(keys), secrets, claim, cookie, issuer, audience }
}

function keysIn(text: string | undefined): Pick<TokenConfig, 'keySet' | 'publicKey'> {
  if (text === undefined) return {}
  if (typeof text === 'string' && text.includes('-----BEGIN PUBLIC KEY-----'))
    return { publicKey: text.trim() }
  try {
    const keySet = JSON.parse(text) as JSONWebKeySet
    if (Array.isArray(keySet.keys) && keySet.keys.length > 0 && keySet.keys.every(isPublicKey))
      return { keySet }
  } catch {
    // Invalid JSON is reported below.
  }
  const allowed = 'a JWK set with public RSA or EC keys, or a public key in PEM (BEGIN PUBLIC KEY)'
  throw invalidArgument('token.keys', 'in an unknown format', allowed)
}

function isPublicKey(key: unknown): boolean {
  if (typeof key !== 'object' || key === null) return false
  return 'kty' in key && (key.kty === 'RSA' || key.kty === 'EC') && !('d' in key)
}

interface Verified {
  readonly user: string
  readonly untilWallMs: number
}

/** Identifies a request's user by its signed token (JWT). An invalid or expired token is ignored. */
export class TokenIdentity {
  readonly #config: TokenConfig
  /** The verified tokens by their hash, oldest first. */
  readonly #verified = new Map<string, Verified>()

  constructor(config: TokenConfig) {
    this.#config = config
  }

  /** The user, if the token has been verified before. */
  userOf(headers: HttpHeaders, wallMs: number): string | undefined {
    const token = this.#tokenIn(headers)
    const verified = token === undefined ? undefined : this.#verified.get(hashOf(token))
    return verified !== undefined && wallMs < verified.untilWallMs ? verified.user : undefined
  }

  /** Verifies the request's token unless it is cached, so that {@link userOf} knows it. Never rejects. */
  check(headers: HttpHeaders, wallMs: number): Promise<void> | undefined {
    const token = this.#tokenIn(headers)
    if (token === undefined || this.userOf(headers, wallMs) !== undefined) return undefined
    return this.#verify(token, wallMs).then(
      (payload) => this.#remember(token, payload),
      () => {},
    )
  }

  #tokenIn(headers: HttpHeaders): string | undefined {
    const { authorization } = headers
    const bearer = typeof authorization === 'string' ? /^bearer +(\S+)$/i.exec(authorization)?.[1] : undefined
    const { cookie } = this.#config
    const token = bearer ?? (cookie === undefined ? undefined : cookieNamed(headers, cookie))
    return token !== undefined && token.length <= maxTokenLength ? token : undefined
  }

  async #verify(token: string, wallMs: number): Promise<JWTPayload> {
    const jose = await lateModule(() => import('jose'))
    const { keySet, publicKey, secrets, issuer, audience } = this.#config
    // `jose` only calls `getTime` on this date.
    const currentDate = { getTime: () => wallMs } as Date
    const options = { issuer, audience, currentDate }
    const { alg } = jose.decodeProtectedHeader(token)
    if (alg === 'HS256') {
      const keys = secrets.map((secret) => new TextEncoder().encode(secret))
      const tried = keys.map((key) => jose.jwtVerify(token, key, { ...options, algorithms: ['HS256'] }))
      return (await Promise.any(tried)).payload
    }
    const algorithms = ['RS256', 'ES256']
    const keyOf =
      keySet === undefined
        ? (header: JWTHeaderParameters) => jose.importSPKI(publicKey ?? '', header.alg)
        : jose.createLocalJWKSet(keySet as JSONWebKeySet)
    return (await jose.jwtVerify(token, keyOf, { ...options, algorithms })).payload
  }

  #remember(token: string, payload: JWTPayload): void {
    const claim = payload[this.#config.claim]
    const user = typeof claim === 'number' ? String(claim) : claim
    if (typeof user !== 'string' || user === '' || user.length > maxIdentityLength) return
    const [oldest] = this.#verified.keys()
    if (oldest !== undefined && this.#verified.size >= maxTokens) this.#verified.delete(oldest)
    const untilWallMs = payload.exp === undefined ? Number.POSITIVE_INFINITY : payload.exp * 1_000
    this.#verified.set(hashOf(token), { user, untilWallMs })
  }
}

/** The cache stores hashes, so that it holds no credentials. */
function hashOf(token: string): string {
  return createHash('sha256').update(token).digest('base64url')
}

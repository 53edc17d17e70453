import { textFromBytes } from '../../core/base/bytes.ts'
import type { KeyRange, KeyValue, RangeReply, WatchEvent } from '../../core/contracts/store.ts'
import { accessPrefix } from '../../core/model/system-keys.ts'
import { allUnder } from '../node/system-store.ts'
import { type Grant, rootGrant } from './grants.ts'
import { nodePrincipal, openPrincipal, Principal, type PrincipalRef } from './principal.ts'
import {
  type AccessSettings,
  rolesPrefix,
  type RoleRecord,
  rootRole,
  settingsKey,
  tokensPrefix,
  type TokenRecord,
  type UserRecord,
  usersPrefix,
} from './records.ts'

/** Read access to the keys that this replica has applied. */
export interface AppliedKeys {
  range(request: KeyRange & { readonly revision?: number }): RangeReply
}

/** The users, roles and tokens that one replica has applied. */
export class AccessState {
  #settings: AccessSettings | undefined
  readonly #users = new Map<string, UserRecord>()
  readonly #roles = new Map<string, RoleRecord>()
  readonly #tokens = new Map<string, TokenRecord>()
  /** A cache of each user's compiled permissions, cleared on every change. */
  readonly #principals = new Map<string, Principal>()

  /** Whether access control is enabled. */
  get isEnabled(): boolean {
    return this.#settings?.isEnabled === true
  }

  get settings(): AccessSettings | undefined {
    return this.#settings
  }

  user(name: string): UserRecord | undefined {
    return this.#users.get(name)
  }

  token(id: string): TokenRecord | undefined {
    return this.#tokens.get(id)
  }

  /** Returns the next token expiry after `afterMs`, in Unix milliseconds, or `undefined` if there is none. */
  nextExpiryMs(afterMs: number): number | undefined {
    let next: number | undefined
    for (const { expiresAtMs } of this.#tokens.values()) {
      if (expiresAtMs === undefined || expiresAtMs <= afterMs) continue
      if (next === undefined || expiresAtMs < next) next = expiresAtMs
    }
    return next
  }

  /** Reloads all users, roles and tokens. */
  load(applied: AppliedKeys): void {
    this.#settings = undefined
    for (const records of [this.#users, this.#roles, this.#tokens, this.#principals]) records.clear()
    for (const kv of allUnder({ model: applied }, accessPrefix)) this.#put(kv)
  }

  /** Applies store events. Returns false if none of them concerned access control. */
  apply(events: readonly WatchEvent[]): boolean {
    let hasChanged = false
    for (const event of events) {
      const key = event.type === 'put' ? event.kv.key : event.key
      if (!key.startsWith(accessPrefix)) continue
      hasChanged = true
      if (event.type === 'put') this.#put(event.kv)
      else this.#delete(key)
    }
    if (hasChanged) this.#principals.clear()
    return hasChanged
  }

  /** Returns the caller's current permissions, or `undefined` if it has no valid credentials. */
  resolve(ref: PrincipalRef, nowMs: number): Principal | undefined {
    if (ref[0] === 'node') return nodePrincipal
    if (!this.isEnabled) return openPrincipal
    switch (ref[0]) {
      case 'token': {
        const token = this.#tokens.get(ref[1])
        const isExpired = token?.expiresAtMs !== undefined && token.expiresAtMs <= nowMs
        return token === undefined || isExpired ? undefined : this.#principalOf(token.user)
      }
      case 'user':
        return this.#users.get(ref[1])?.epoch === ref[2] ? this.#principalOf(ref[1]) : undefined
      case 'certificate':
        return this.#users.get(ref[1])?.allowsCertificate === true ? this.#principalOf(ref[1]) : undefined
      default:
        return undefined
    }
  }

  #principalOf(name: string): Principal | undefined {
    const cached = this.#principals.get(name)
    if (cached !== undefined) return cached
    const user = this.#users.get(name)
    if (user === undefined) return undefined
    const grants = user.roles.flatMap((role) => this.#grantsOf(role))
    const principal = new Principal(name, grants)
    this.#principals.set(name, principal)
    return principal
  }

  #grantsOf(role: string): readonly Grant[] {
    return role === rootRole ? [rootGrant] : (this.#roles.get(role)?.grants ?? [])
  }

  #put({ key, value }: KeyValue): void {
    const record = JSON.parse(textFromBytes(value)) as unknown
    if (key === settingsKey) this.#settings = record as AccessSettings
    else if (key.startsWith(usersPrefix)) this.#users.set(key.slice(usersPrefix.length), record as UserRecord)
    else if (key.startsWith(rolesPrefix)) this.#roles.set(key.slice(rolesPrefix.length), record as RoleRecord)
    else if (key.startsWith(tokensPrefix))
      this.#tokens.set(key.slice(tokensPrefix.length), record as TokenRecord)
  }

  #delete(key: string): void {
    if (key === settingsKey) this.#settings = undefined
    else if (key.startsWith(usersPrefix)) this.#users.delete(key.slice(usersPrefix.length))
    else if (key.startsWith(rolesPrefix)) this.#roles.delete(key.slice(rolesPrefix.length))
    else if (key.startsWith(tokensPrefix)) this.#tokens.delete(key.slice(tokensPrefix.length))
  }
}

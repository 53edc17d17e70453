import { mapValues } from '../../core/base/map-values.ts'
import { AccessCalls } from '../access/access-calls.ts'
import { AccessControl } from '../access/access-control.ts'
import { AuditLog } from '../access/audit-log.ts'
import { type KeyDerivation, Passwords } from '../access/passwords.ts'
import { type RateLimitOptions, RateLimits } from '../access/rate-limits.ts'
import type { World } from '../../core/contracts/world.ts'
import type { StoreHost } from '../store/store-host.ts'
import { SurvivorAccess } from '../backup/survivor-access.ts'
import { fieldsOf, optionalWhole } from '../operating/call-fields.ts'
import type { OperatorCall, Plain } from '../operating/operator-calls.ts'
import type { SystemStore } from './system-store.ts'

/** Settings for password hashing, audit logging and rate limits. Users and roles are kept in the store. */
export interface NodeAccessOptions {
  /** The password hasher. Without it, users cannot sign in with passwords. */
  readonly derivation?: KeyDerivation
  /** The path of the audit log on the world's disk. Default: no audit log. */
  readonly auditLog?: string
  /** Rate limits for each caller on this node. Default: none. */
  readonly rateLimits?: RateLimitOptions
}

const auditLinesDefault = 100
const maxAuditLines = 1_000

/** A node's access control state, and the admin operations that change it. */
export class NodeAccess {
  readonly control: AccessControl
  readonly limits: RateLimits
  /** The admin operations on users, roles and tokens. They run only on the default store's leader. */
  readonly calls: Readonly<Record<string, OperatorCall>>
  /** The admin operations that each node serves itself: `audit.read` returns its latest audit entries. */
  readonly ownCalls: Readonly<Record<string, OperatorCall>> = {
    'audit.read': async (argument) => {
      const limit = optionalWhole(fieldsOf(argument, ['limit']), 'limit') ?? auditLinesDefault
      return plain((await this.audit?.tail(Math.min(limit, maxAuditLines))) ?? [])
    },
  }
  readonly audit: AuditLog | undefined
  readonly #survivor: SurvivorAccess

  constructor(
    world: World,
    node: { readonly id: number; readonly host: StoreHost; readonly system: SystemStore },
    options: NodeAccessOptions,
  ) {
    const { derivation, auditLog, rateLimits } = options
    const { host } = node
    const passwords = derivation && new Passwords(derivation, world.random)
    this.audit = auditLog === undefined ? undefined : new AuditLog({ world, path: auditLog, node: node.id })
    this.limits = new RateLimits(world.clock, rateLimits)
    this.control = new AccessControl({
      world,
      applied: host.model,
      limits: this.limits,
      barrier: (done) => host.group.readBarrier(done),
      passwords,
      audit: this.audit,
    })
    host.onSystemChange((events) => {
      if (events === undefined) this.control.replaced()
      else this.control.applied(events)
    })
    this.#survivor = new SurvivorAccess(world, host, this.control)
    const calls = new AccessCalls({ store: node.system, clock: world.clock, random: world.random, passwords })
    const byName: Record<string, (argument: Plain) => Promise<unknown>> = calls.byName()
    this.calls = mapValues(byName, (call) => async (argument: Plain) => plain(await call(argument)))
  }

  /** Throws `unavailable` while this node is still recovering its users and tokens. */
  assertCurrent(): void {
    this.#survivor.assertCurrent()
  }

  async close(): Promise<void> {
    this.#survivor.close()
    this.control.close()
    await this.audit?.close()
  }
}

function plain(answer: unknown): Plain {
  return JSON.parse(JSON.stringify(answer)) as Plain
}

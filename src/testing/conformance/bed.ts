import { AlthingError } from '../../core/contracts/errors.ts'
import type { Store, StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'

/**
 * A test fixture: the server or embedded store that conformance cases run against, one at a time. It may hold
 * old data, but nothing else may write to it during the run. You must close it afterwards.
 */
export interface BedOf<Client> {
  /** The clock, timers and randomness that the cases use. */
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  /**
   * Opens a client, which the case closes. All clients see the same data. Without the `clients` ability, only
   * one is open at a time.
   */
  open(): Promise<Client>
  /** Restarts the server on the same data, and resolves once it is serving. Required by the `restart` ability. */
  restart?(): Promise<void>
  /**
   * Kills the leader so that another member takes over, and resolves once it is back. Required by the
   * `failover` ability.
   */
  failover?(): Promise<void>
  /** Breaks all client connections, dropping responses in flight. Required by the `cut` ability. */
  cut?(): void
}

/** The test fixture for the store conformance suite. */
export type ConformanceBed = BedOf<Store>

/** An optional feature of a test fixture or its engine, which enables further conformance cases. */
export type ConformanceAbility =
  /** Several clients can be open at once, and they survive `restart`, `failover` and `cut`. */
  | 'clients'
  | 'restart'
  | 'failover'
  | 'cut'
  /** The engine has `keepLeasesAlive`. */
  | 'bulk-renewal'
  /** The engine has `broadcast`. */
  | 'broadcast'

/** Options for `storeConformance`. */
export interface ConformanceOptions {
  /**
   * The capabilities that the engine declares. They select the cases, one of which compares them with a live
   * client's.
   */
  readonly capabilities: StoreCapabilities
  /** The optional features that the test fixture supports. */
  readonly abilities?: readonly ConformanceAbility[]
}

/** The error that a test fixture throws for an ability that it lacks. */
export function lacksAbility(ability: ConformanceAbility): AlthingError {
  return new AlthingError(
    'invalid-argument',
    `the fixture declares the ability '${ability}', but does not implement it`,
  )
}

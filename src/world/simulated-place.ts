import type { HttpClient } from '../core/contracts/http-client.ts'
import type { Store } from '../core/contracts/store.ts'
import type { World } from '../core/contracts/world.ts'

/** The simulated process that calls `open`, while `simulate` runs. */
export interface SimulatedPlace {
  readonly world: World
  /** Replaces the host name and process id, which differ from run to run. */
  readonly name: string
  readonly http: HttpClient
  /** Starts the servers that the URL names. `openOwn` opens one of Althing's own engines in this world. */
  openStore(
    url: string,
    options: { readonly clusterId?: string | undefined; readonly timeoutMs?: number | undefined },
    openOwn?: (url: string) => Promise<Store>,
  ): Promise<Store>
}

/** A property of `globalThis`, so that the test and the service need not share one copy of this module. */
export const simulatedPlaceKey = Symbol.for('althing.simulated-place')

/** The current simulated process, or `undefined` outside one. */
export function simulatedPlace(): SimulatedPlace | undefined {
  const find = Reflect.get(globalThis, simulatedPlaceKey) as (() => SimulatedPlace | undefined) | undefined
  return find?.()
}

import type { RenewalSource, RenewalThreadData } from '../core/contracts/store.ts'
import type { Channel, World } from '../core/contracts/world.ts'
import { LoopWatch } from '../core/leases/renewal/loop-watch.ts'
import type { RenewalNotice, RenewalRequest } from '../core/leases/renewal/renewal-messages.ts'
import { type LeaseStore, RenewalRunner } from '../core/leases/renewal/renewal-runner.ts'
import { SharedSlots } from '../core/leases/renewal/shared-slots.ts'

/** Defines an engine's renewal thread, given how to connect. The module at `moduleUrl` must export `renewLeases`. */
export function renewalThread(
  moduleUrl: string,
  connect: (world: World, engine: never) => LeaseStore | Promise<LeaseStore>,
) {
  const run: RenewalSource['entry']['run'] = (world, channel, data) => {
    const start = (store: LeaseStore): void => runRenewals(world, channel, data, store)
    const store = connect(world, data.engine as never)
    return store instanceof Promise ? store.then(start) : start(store)
  }
  return { renewLeases: run, renewalEntry: { moduleUrl, exportName: 'renewLeases', run } }
}

/**
 * Runs on the renewal thread. It renews leases over its own connections, even while the application's loop is
 * blocked. It also writes a heartbeat to shared memory, so that the application can tell a blocked loop from a
 * stopped process.
 */
function runRenewals(world: World, channel: Channel, data: RenewalThreadData, store: LeaseStore): void {
  const slots = new SharedSlots(data.shared)
  const runner = new RenewalRunner({
    store,
    world,
    slots,
    maxStallMs: data.maxStallMs,
    notify: (notice: RenewalNotice) => channel.post(notice),
  })
  const watch = new LoopWatch(world, {
    onTick: (nowMs) => {
      slots.threadAliveMs = nowMs
    },
    onStall: (stall) => {
      slots.threadStall = stall
    },
  })
  watch.start()
  channel.onMessage((message) => {
    const request = message as RenewalRequest
    if (request.type === 'add') watch.start(request.ttlMs)
    runner.request(request)
  })
}

/** Offers renewals on a thread, unless `engine` cannot be cloned because it holds a function, as for a password. */
export function renewalOf(
  entry: RenewalSource['entry'],
  engine: object,
): { readonly renewal?: RenewalSource } {
  try {
    structuredClone(engine)
    return { renewal: { entry, engine } }
  } catch {
    return {}
  }
}

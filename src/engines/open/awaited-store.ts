// Implements `awaitStore: false`: a process starts although its store is down
// (docs/design/leases-and-outages.md#one-view-of-the-stores-health).
import { checkTimeout } from '../../cluster/store/deadline.ts'
import { decorated } from '../../core/base/decorated.ts'
import { sharedAbortController } from '../../core/base/shared-abort.ts'
import { loopFailed } from '../../core/contracts/background-failure.ts'
import { type AlthingError, asAlthingError } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause, settledWithin } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { type Engine, type EngineOptions, quietWorld, timeoutMsOf } from './open-engine.ts'
import { type Opening, standInStore } from './stand-in-store.ts'

type Connect = (world: World) => Promise<Engine>

const retryMs = 250

/**
 * Opens the store as usual. If it is still down after a call's timeout, resolves with a stand-in, and keeps trying.
 * Rejects if the first attempt fails for another reason, such as a wrong password.
 */
export async function openEventually(
  target: Pick<Opening, 'scheme' | 'source'>,
  options: EngineOptions,
  connect: Connect,
): Promise<Engine> {
  const world = options.world ?? quietWorld('.', { logger: options.logger })
  const timeoutMs = checkTimeout({ timeoutMs: timeoutMsOf(options) })
  const first = connect(world)
  const early: { engine?: Engine; error?: AlthingError } = {}
  const noted = first.then(
    (engine) => (early.engine = engine),
    (error: unknown) => (early.error = asAlthingError(error)),
  )
  await settledWithin(world, noted, timeoutMs + retryMs)
  if (early.engine !== undefined || early.error?.retryable === false) return await first
  const opened = Promise.withResolvers<Store>()
  const closing = sharedAbortController()
  const slot = { whyDown: { error: early.error } }
  const opening: Opening = { ...target, world, timeoutMs, opened, closing, slot, checks: [] }
  void keepOpening(opening, first, connect)
  return { world, store: standInStore(opening) }
}

/** An engine whose calls wait for ever, and which logs nothing. */
export function silentEngine(): Engine {
  const world = quietWorld('.', { logger: { log() {} } })
  const never = {
    opened: Promise.withResolvers<Store>(),
    closing: sharedAbortController(),
    timeoutMs: 2 ** 30,
  }
  const slot = { whyDown: { error: undefined } }
  const store = standInStore({ scheme: 'postgresql', source: '//none', world, ...never, slot, checks: [] })
  // Without a view of its health, no call fails early.
  return { world, store: decorated(store, { control: undefined }) }
}

async function keepOpening(opening: Opening, first: Promise<Engine>, connect: Connect): Promise<void> {
  const { world, closing, slot } = opening
  for (let attempt = first; ; attempt = connect(world)) {
    let store: Store | undefined
    try {
      store = (await attempt).store
      closing.signal.throwIfAborted()
      // The blocks have started on assumptions. They must not touch a store that breaks one.
      for (const check of opening.checks) check(store)
      if (store.control?.healthSlot !== undefined) store.control.healthSlot.health = slot.health
      opening.store = store
      return opening.opened.resolve(store)
    } catch (error) {
      await store?.close().catch(() => {})
      slot.whyDown.error = asAlthingError(error)
      await loopFailed(world, closing.signal, 'could not open the store; retrying', error)
    }
    await pause(world, slot.whyDown.error.retryable ? retryMs : 20 * retryMs, closing.signal)
    if (closing.signal.aborted) return
  }
}

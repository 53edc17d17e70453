import { putJson } from '../../../core/block/key-operations.ts'
import { generationMs } from '../../../core/block/pairing.ts'
import { untilTickMs } from '../../../core/contracts/beat.ts'
import type { FiguresRecord } from '../actor-keys.ts'
import { receiptStepMs } from '../receipts/receipts.ts'
import type { Silo } from './silo.ts'

const figuresMs = 2_000
/** A change of the awake actors by less than this share is published only every so many rounds. */
const smallChange = { share: 0.2, rounds: 15 }

/** Starts a silo's periodic work. */
export function startUpkeep(silo: Silo): void {
  const { idleMs } = silo.settings
  const tickMs = Math.min(1_000, idleMs / 4, Math.max(10, silo.kind.timeoutMs / 4))
  let ticks = 0
  void every(silo, tickMs, () => {
    if (++ticks % Math.round(1_000 / tickMs) === 0) silo.deliveries.tick()
    silo.writer.tick()
    silo.catalog.tick(Math.ceil(idleMs / tickMs))
    silo.attempts.tick()
  })
  void every(silo, receiptStepMs, () => silo.writer.ageReceipts(), false)
  // The margin makes a new generation due at every second check.
  void every(silo, generationMs / 2 + 500, () => silo.homes.checkPairings())
  publishFigures(silo)
}

function publishFigures(silo: Silo): void {
  let published = 0
  let rounds = 0
  void every(silo, figuresMs, async () => {
    const awake = silo.catalog.size
    const isSmall = Math.abs(awake - published) < published * smallChange.share
    if (awake === published || (isSmall && ++rounds % smallChange.rounds !== 0)) return
    const put = putJson(silo.kind.keys.figures + silo.id, { awake } satisfies FiguresRecord, silo.lease.id)
    published = await silo.store.txn({ then: [put] }).then(
      () => awake,
      () => -1,
    )
  })
}

/** Aligned work shares its wake-ups, but after a stall its next pause can be short. */
async function every(silo: Silo, ms: number, work: () => unknown, isAligned = ms % 1_000 === 0) {
  for (;;) {
    await silo.pause(isAligned ? untilTickMs(silo.world.clock, ms) : ms)
    if (silo.signal.aborted) return
    await work()
  }
}

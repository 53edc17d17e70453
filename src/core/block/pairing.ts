// Notices that a store and a part of its data elsewhere, such as a home or a bucket, no longer share one history.
// See `docs/design/restores.md#pointers-name-their-history`.
import type { Rewrite } from '../contracts/block-data.ts'
import { type AlthingError, ifError, refusal } from '../contracts/errors.ts'
import type { KeyValue, Store } from '../contracts/store.ts'
import { pause } from '../contracts/waiting.ts'
import type { World } from '../contracts/world.ts'
import { putJson, recordIn, writtenAt } from './key-operations.ts'
import { answerMs, nextStep, type PairRecord, type PairState, type PartTraits } from './pair-state.ts'

export { answerMs, generationMs, type PairRecord } from './pair-state.ts'

export type SideState = PairState['store'] & {
  /** Writes the record. Returns false if another process has written since the read. */
  replace(record: PairRecord): Promise<boolean>
}

export type Side = () => Promise<SideState>

export interface PairingOptions extends PartTraits {
  readonly world: Pick<World, 'clock' | 'timers' | 'logger'>
  readonly store: Side
  readonly part: Side
  /** Names the part in errors, such as "the home 'east'". */
  readonly title: string
  readonly remedy: string
}

/** The error of every block that stops after a restore. The message names the remedy. */
export function diverged(message: string, details: object = {}): AlthingError {
  return refusal('conflict', message, { ...details, reason: 'diverged' })
}

/** Marks a migrated store's record. If that store lags, its original is still in use, and must keep the part. */
export async function markMigrated(kv: KeyValue): Promise<Rewrite> {
  return { key: kv.key, record: { ...recordIn<PairRecord>(kv), isMigrated: true } satisfies PairRecord }
}

export function sideInStore(store: Store, key: string): Side {
  return async () => {
    const [kv] = (await store.range({ key })).kvs
    const compare = [writtenAt(key, kv?.modRevision ?? 0)]
    return {
      record: kv && recordIn<PairRecord>(kv),
      incarnation: await store.control?.incarnation?.().then(({ copy = '' }) => copy),
      runs: await store.control?.serverRuns?.(),
      replace: async (record) => (await store.txn({ compare, then: [putJson(key, record)] })).succeeded,
    }
  }
}

/** Keeps the two sides paired: reads both, and carries out the steps that `nextStep` decides on. */
export class Pairing {
  readonly #options: PairingOptions

  constructor(options: PairingOptions) {
    this.#options = options
  }

  /** Rejects with `conflict` if the sides have diverged. Never takes over the part. Returns like {@link renew}. */
  check(): Promise<boolean> {
    return this.#run('check')
  }

  /**
   * Checks, answers a claim, and starts the next generation if it is due, unless `step` is 0. Data without records is
   * adopted here. False while an unattended part may still be in use by another store.
   */
  renew(step = 1): Promise<boolean> {
    return this.#run(step === 0 ? 'answer' : 'renew')
  }

  /** Checks, and then makes every existing copy of either side too old for the other. */
  async exclude(): Promise<void> {
    await this.#run('exclude')
  }

  /** Pairs the sides as they are. Any other store that used the part is refused from then on. */
  async adopt(): Promise<void> {
    await this.#run('adopt')
  }

  async #run(phase: PairState['phase']): Promise<boolean> {
    const { world, title, remedy } = this.#options
    let claim: PairState['claim'] = 'none'
    while (phase !== 'done') {
      const sides = await this.#read()
      const atMs = Math.floor(world.clock.wallMs())
      const step = nextStep({ ...this.#options, ...sides, phase, claim, atMs })
      if (step.do === 'refuse')
        throw diverged(`${title} ${step.problem}. ${remedy}`, step.isOldCopy && { isOldCopy: true })
      if (step.do === 'finish' || step.do === 'postpone') return step.do === 'finish'
      if (step.do === 'write') {
        let isWritten = true
        for (const name of step.sides) isWritten &&= await sides[name].replace(step.record)
        if (isWritten || step.isOptional) phase = step.next
      } else if (step.do === 'claim') {
        const isMade = await sides[step.side].replace(step.record).catch(ifError('permission-denied'))
        if (isMade !== false) claim = isMade ? 'made' : 'denied'
      } else if (step.do === 'wait') {
        claim = 'made'
        await pause(world, answerMs / 10, undefined, true)
      } else {
        const message = 'a clone of this store may have changed its data, and is now refused'
        if (step.do === 'take-back') world.logger.log('error', message, { part: title })
        phase = 'exclude'
      }
    }
    return true
  }

  async #read(): Promise<Record<'store' | 'part', SideState>> {
    const store = await this.#options.store()
    const part = await this.#options.part()
    const ours = store.record?.generation ?? 0
    const theirs = part.record?.generation ?? 0
    // Another process may have renewed between the two reads.
    const isTorn = theirs > ours && ((await this.#options.store()).record?.generation ?? 0) !== ours
    return isTorn ? await this.#read() : { store, part }
  }
}

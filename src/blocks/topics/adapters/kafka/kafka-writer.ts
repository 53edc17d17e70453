import { type AlthingError, asAlthingError, refusal, withOutcome } from '../../../../core/contracts/errors.ts'
import type { LogCapabilities, NativeWriter, NewRecord, Partition } from '../../../../core/contracts/log.ts'
import { checkAppend, checkPartition } from '../../../../core/contracts/log-arguments.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { wholeNumber } from '../../../../core/contracts/whole-number.ts'
import type { LogCall, LogCalls } from '../server-log/log-calls.ts'
import { keyOf } from '../server-log/log-server.ts'
import type { KafkaCluster } from './kafka-cluster.ts'
import { isBrokerError, kafkaCodes } from './kafka-errors.ts'
import type { KafkaLink } from './kafka-link.ts'
import type { BrokerAddress } from './kafka-options.ts'
import { produce, type ProducerIdentity, sequences } from './kafka-producers.ts'

/** A transaction is open only during `commit`. That of a dead writer holds readers up for so long, unless another writer takes over. */
const transactionTimeoutMs = 30_000
const coordinatorTypes = { group: 0, transaction: 1 } as const

type Appends = readonly (Partition & { readonly records: readonly NewRecord[] })[]

interface FetchedOffsets {
  readonly responses: readonly [{ readonly partitions: readonly [{ readonly offset: string }] }]
}

export interface WriterParts {
  readonly calls: LogCalls
  readonly cluster: KafkaCluster
  readonly capabilities: LogCapabilities
}

/** One of Kafka's transactional producers. Its id is made of the group and the partition, so the brokers fence the writer before it. */
export class KafkaWriter implements NativeWriter {
  committed?: number
  readonly #parts: WriterParts
  readonly #of: Partition
  readonly #ids: { readonly group: string; readonly transaction: string }
  readonly #coordinators = new Map<string, BrokerAddress>()
  readonly #sequences = new Map<string, number>()
  #identity: ProducerIdentity | undefined
  /** Why it commits no more. */
  #end: AlthingError | undefined
  #isCommitting = false
  #aborting: Promise<void> | undefined

  private constructor(parts: WriterParts, group: string, of: Partition) {
    this.#parts = parts
    this.#of = of
    this.#ids = { group: `althing:${group}`, transaction: `althing:${group}:${keyOf(of)}` }
  }

  static async open(
    parts: WriterParts,
    group: string,
    of: Partition,
    options: CallOptions,
  ): Promise<KafkaWriter> {
    checkPartition(of)
    const writer = new KafkaWriter(parts, group, of)
    await parts.calls.run('change', options, (call) => writer.#takeOver(call))
    return writer
  }

  async commit(appends: Appends, next: number, options: CallOptions = {}): Promise<void> {
    const { calls, capabilities } = this.#parts
    wholeNumber('next', next, 0)
    for (const each of appends) {
      checkPartition(each)
      checkAppend({ records: each.records }, capabilities)
    }
    if (this.#isCommitting) throw refusal('conflict', 'the commit before this one has not ended')
    this.#isCommitting = true
    const progress = { steps: 0, isSure: true, isEnding: false }
    try {
      const steps = this.#steps(appends, next, progress)
      await calls.run('change', options, async (call) => {
        await this.#aborting
        if (this.#end !== undefined) throw this.#end
        for (const step of steps.slice(progress.steps)) {
          await step(call)
          progress.steps++
        }
      })
    } catch (error) {
      throw this.#failed(asAlthingError(error), progress)
    } finally {
      this.#isCommitting = false
    }
  }

  async close(): Promise<void> {
    this.#end = refusal('closed', 'the writer has been closed')
    await this.#aborting
  }

  async #takeOver(call: LogCall): Promise<void> {
    const { topic, partition } = this.#of
    await this.#parts.cluster.atLeader(this.#of, () => Promise.resolve())
    // Answered only once the transaction of the writer before has ended.
    const fields = { transactionalId: this.#ids.transaction, transactionTimeout: transactionTimeoutMs }
    const { producerId, producerEpoch } =
      this.#identity ?? (await this.#ask<ProducerIdentity>('transaction', 'InitProducerId', fields, call))
    this.#identity = { producerId, producerEpoch, transactionalId: this.#ids.transaction }
    const topics = [{ topic, partitions: [{ partition }] }]
    const offset = await this.#ask<FetchedOffsets>('group', 'OffsetFetch', { topics }).then(
      ({ responses }) => Number(responses[0].partitions[0].offset),
      (error: AlthingError) => (isBrokerError(error, kafkaCodes.unknownGroup) ? -1 : Promise.reject(error)),
    )
    if (offset >= 0) this.committed = offset
  }

  /** Each may be repeated until it has succeeded. `isSure`: no request may still be on its way. */
  #steps(
    appends: Appends,
    next: number,
    progress: { isSure: boolean; isEnding: boolean },
  ): ((call: LogCall) => Promise<unknown>)[] {
    const { cluster } = this.#parts
    const { topic, partition } = this.#of
    const partitions = [...new Set(appends.map((each) => each.topic))].map((name) => ({
      topic: name,
      partitions: [...new Set(appends.filter((each) => each.topic === name).map((each) => each.partition))],
    }))
    const offsets = [{ topic, partitions: [{ partition, offset: String(next), metadata: '' }] }]
    const steps = [
      ...appends.map((to) => () => cluster.atLeader(to, () => Promise.resolve())),
      (call: LogCall) => this.#ask('transaction', 'AddOffsetsToTxn', {}, call),
      ...(appends.length === 0
        ? []
        : [(call: LogCall) => this.#ask('transaction', 'AddPartitionsToTxn', { topics: partitions }, call)]),
      ...appends.map((to) => (call: LogCall) => this.#append(to, call)),
      (call: LogCall) => this.#ask('group', 'TxnOffsetCommit', { topics: offsets }, call),
      (call: LogCall) => this.#ask('transaction', 'EndTxn', { transactionResult: true }, call),
    ]
    return steps.map((step, index) => async (call) => {
      const { isSure } = progress
      progress.isSure = false
      progress.isEnding = index === steps.length - 1
      await step(call).catch((error: unknown) => {
        progress.isSure = isSure && asAlthingError(error).outcome === 'none'
        throw error
      })
      progress.isSure = true
    })
  }

  async #append(to: Appends[number], call: LogCall): Promise<void> {
    const firstSequence = this.#sequences.get(keyOf(to)) ?? 0
    const sender = { ...(this.#identity as ProducerIdentity), firstSequence }
    await produce(this.#parts.cluster, to, { records: to.records }, sender, call)
    this.#sequences.set(keyOf(to), (firstSequence + to.records.length) % sequences)
  }

  /** Aborts what was begun. A request that is still on its way could join the next transaction, so after one the writer is spent. */
  #failed(error: AlthingError, { isSure, isEnding }: { isSure: boolean; isEnding: boolean }): AlthingError {
    const isUnknown = isEnding && !isSure
    if (error.code === 'stale-token' || !isSure)
      this.#end ??= refusal('stale-token', `this writer commits no more, open another: ${error.message}`)
    if (error.outcome === 'unknown' && !isUnknown && error.code !== 'stale-token')
      this.#aborting = this.#abort()
    return withOutcome(error, isUnknown ? 'unknown' : 'none')
  }

  async #abort(): Promise<void> {
    try {
      await this.#parts.calls.run('change', {}, (call) =>
        this.#ask('transaction', 'EndTxn', { transactionResult: false }, call),
      )
    } catch (error) {
      this.#end ??= refusal(
        'stale-token',
        `this writer commits no more, open another: ${asAlthingError(error).message}`,
      )
    }
  }

  /** `call`: of a request that changes something. */
  async #ask<Answer>(
    kind: keyof typeof coordinatorTypes,
    api: string,
    fields: object,
    call?: LogCall,
  ): Promise<Answer> {
    const { cluster } = this.#parts
    const find = { groupId: this.#ids[kind], coordinatorType: coordinatorTypes[kind] }
    const address =
      this.#coordinators.get(kind) ??
      (await cluster.atAny((link) => link.ask<{ coordinator: BrokerAddress }>('GroupCoordinator', find)))
        .coordinator
    this.#coordinators.delete(kind)
    const send = (link: KafkaLink): Promise<Answer> =>
      link.ask(api, { ...this.#identity, groupId: this.#ids.group, ...fields })
    const answer = await cluster.at(address, (link) => call?.change(() => send(link)) ?? send(link))
    this.#coordinators.set(kind, address)
    return answer
  }
}

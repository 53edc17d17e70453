import { byteCount, type ByteSize } from '../../../core/contracts/byte-size.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { textFromBytes } from '../../../core/base/bytes.ts'
import { jsonBytes } from '../../../core/base/json-bytes.ts'
import { checkedName } from '../../../core/block/names.ts'
import type { FileService } from '../../files/file-service.ts'
import { bounded } from '../../../core/messages/bounded-json.ts'
import { jsonIn } from '../../queues/job-record.ts'
import type { StageProgress, TaskSpec } from '../records.ts'
import { type TaskOptions, taskSpec } from '../task-options.ts'
import type { Machine, OpenMachine } from '../workers/machine.ts'
import { type Chunk, type ChunkStyle, type Pairs, taskJson } from './chunk-format.ts'
import { ChunkWriter, LostData, readSegment } from './chunks.ts'
import { copyItems, lengthOf } from './column.ts'
import { checkedFormat } from './file-format.ts'
import { checkSplitCount, fileSplits, type JobInput, storedSplits, valueSplits } from './job-input.ts'
import { JobPresence, type PresenceParts } from './job-presence.ts'
import { maxLosses, Part, unreachable } from './lineage.ts'
import { merge } from './merge.ts'
import { ShuffleStore } from './shuffle-store.ts'
import { bytesOf, reducePieces } from './skew.ts'
import { type Split, type StepParams, type StepResult, type StepWork, withFormat } from './step.ts'

/** Options of a map-reduce job. Task options apply to each task. By default `memory` is 512 MiB, `speculate` on. */
export interface MapReduceOptions extends Omit<TaskOptions, 'near' | 'keepFor'> {
  /** The data to process. Set either this or `inputs`. */
  readonly input?: JobInput
  /** Several inputs, as for a join. Use instead of `input`. */
  readonly inputs?: readonly JobInput[]
  /** JSON parameters passed to `map` and `reduce`, up to 64 KiB. */
  readonly params?: unknown
  /** The number of reduce tasks. Default: half the number of map tasks, at most 64. */
  readonly partitions?: number
  /** The amount of input for each map task. Default: up to 64 MiB. */
  readonly splitSize?: ByteSize
  /** Keeps the result in the workers' memory instead of on their disks. Default false. */
  readonly cache?: boolean
  /** Compresses the data sent between workers, which helps on a slow network. Default: false. */
  readonly compress?: boolean
  /** `HOST:PORT` at which workers on other machines fetch an iterable's values from this process. The default is as for a worker. */
  readonly address?: string
  /** Receives the progress of each stage while the job runs. */
  readonly onProgress?: (stages: readonly StageProgress[]) => void
  /** Aborts the job. */
  readonly signal?: AbortSignal
}

export interface JobRunParts extends PresenceParts {
  readonly openMachine: OpenMachine
  /** Returns the file service that the job uses. */
  files(): FileService
  /** The service's open resources, each with the function that closes it. */
  readonly held: Map<object, () => unknown>
}

const maxPartitions = 256
const maxParamsBytes = 64 * 1024
const ownOptions = [
  'input',
  'inputs',
  'params',
  'partitions',
  'splitSize',
  'cache',
  'compress',
  'address',
  'onProgress',
]
/** The chunk size for an iterable's values, which is also its smallest split. */
const inputChunkChars = 128 * 1024
const lossPauseMs = 200

/**
 * Coordinates one map-reduce job in the process that started it. It submits the tasks and tracks where their outputs
 * are stored. The data does not pass through it.
 *
 *     input --> splits --> map tasks --> sorted segments --> reduce tasks --> segments --> DataSet
 *
 * Each task is a `Part` here, and a `Step` on its worker. Segments stay in the `ShuffleStore` of the worker that
 * wrote them, for as long as the job's `JobPresence` lasts.
 */
export class JobRun {
  readonly #dependencies: JobRunParts
  readonly #options: MapReduceOptions
  readonly #params: StepParams
  readonly #spec: TaskSpec
  readonly #machine: Machine
  readonly #shuffle: ShuffleStore
  readonly #atMs: number
  readonly #parents: JobRun[] = []
  readonly #maps: { readonly part: Part; readonly input: number }[] = []
  /** The hosts that store each map task's input, where they are known. */
  readonly #hosts = new Map<Part, readonly string[]>()
  #reduces: readonly Part[] = []
  #partitions = 1
  #style: ChunkStyle = { compress: false }
  #presence: JobPresence | undefined
  #isClosed = false
  /** A reference count: this job while it is open, plus each derived data set, which may need it recomputed. */
  #references = 1

  constructor(parts: JobRunParts, name: string, options: MapReduceOptions, machine: Machine) {
    const { memory = '512MiB', speculate = true, partitions = 1, params, address } = options
    wholeNumber('partitions', partitions, 1, maxPartitions)
    this.#dependencies = parts
    // Copy the parameters: a lost part must be recomputed with the same ones, even if the caller has changed them.
    const text = textFromBytes(bounded('params', taskJson('params', params), maxParamsBytes))
    // A tab marks a value, such as a `Map`, that plain JSON would lose.
    this.#params = { params: jsonIn(jsonBytes(params)), markedParams: text.includes('\t') ? text : undefined }
    this.#options = { ...options, input: undefined, inputs: undefined, params: undefined }
    this.#spec = {
      ...taskSpec(checkedName('name', name), { ...options, memory, speculate, keepFor: '1m' }, ownOptions),
      isMemoryUnset: (options.memory ?? options.maxMemory) === undefined || undefined,
    }
    this.#machine = machine
    this.#shuffle = new ShuffleStore({ ...parts, machine, address, maxKeptBytes: 0 })
    this.#atMs = parts.world.clock.wallMs()
    parts.held.set(this, () => this.close())
  }

  get stages(): readonly StageProgress[] {
    const maps = this.#maps.map(({ part }) => part)
    const local = [...this.#hosts].filter(([{ output }, hosts]) => hosts.includes(output?.host ?? '')).length
    return [
      { ...progressOf('map', maps), ...(this.#hosts.size > 0 && { local }) },
      progressOf('reduce', this.#reduces),
    ]
  }

  /** The result, sorted by key. */
  pairs(): AsyncGenerator<Pairs> {
    this.#assertOpen()
    return merge(this.#reduces.map((part) => this.#read(part)))
  }

  /** The result, one partition after the other. */
  async *chunks(): AsyncGenerator<Chunk> {
    this.#assertOpen()
    for (const part of this.#reduces) yield* this.#read(part)
  }

  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#dependencies.held.delete(this)
    await this.#release()
  }

  /** Runs all map tasks, plans the reduce tasks from the sizes of their outputs, and runs those. */
  async compute(inputs: readonly (JobInput | JobRun)[], signal: AbortSignal): Promise<void> {
    const { partitions, cache: isKept = false, splitSize, compress = false } = this.#options
    this.#style = { compress, hasColumns: true }
    for (const [input, source] of inputs.entries())
      for (const part of await this.#mapsOf(source, input, inputs.length, signal))
        this.#maps.push({ part, input })
    const { length } = this.#maps
    checkSplitCount(length, splitSize)
    this.#partitions = partitions ?? Math.min(64, Math.ceil(length / 2))
    const outputs = this.#maps.map(async ({ part, input }) => {
      const output = await this.#awaitPart(part)
      return { ...output, isDivisible: output.splitInput === input }
    })
    this.#reduces = reducePieces(await Promise.all(outputs), this.#partitions).map(({ partition, maps }) => {
      const sources = maps.flatMap((map) => this.#maps[map]?.part ?? [])
      return new Part(sources, (mapOutputs) => {
        const segments = mapOutputs.flatMap((output) => output.partitions[partition] ?? [])
        return this.#run({ stage: 'reduce', isKept, segments })
      })
    })
    await Promise.all(this.#reduces.map((part) => this.#awaitPart(part)))
    // The job is complete for its caller, so parts that are recomputed later report no progress.
    for (const part of [...this.#reduces, ...this.#maps.map((map) => map.part)]) part.onComputed = undefined
  }

  async #awaitPart(part: Part): ReturnType<Part['get']> {
    part.onComputed = () => this.#options.onProgress?.(this.stages)
    return await part.get()
  }

  /** Creates the map tasks for input number `input` of `inputs`: an earlier job, stored or local files, or values. */
  async #mapsOf(
    given: JobInput | JobRun,
    input: number,
    inputs: number,
    signal: AbortSignal,
  ): Promise<Part[]> {
    const { splitSize } = this.#options
    const map = (split: Split, near?: TaskSpec['near']) =>
      this.#run({ stage: 'map', split, input, partitions: this.#partitions }, near)
    this.#assertOpen()
    if (given instanceof JobRun) {
      given.#assertOpen()
      given.#references += 1
      this.#parents.push(given)
      return given.#reduces.map(
        (source) =>
          new Part([source], ([output]) =>
            map({ kind: 'pairs', segments: output?.partitions[0] ?? [] }, { worker: output?.worker }),
          ),
      )
    }
    const bytes = splitSize === undefined ? undefined : byteCount('splitSize', splitSize)
    if ('stored' in given) {
      const stored = await storedSplits(this.#dependencies.files(), [given.stored].flat(), bytes, signal)
      const format = checkedFormat(given)
      return stored.map(({ ranges, near }) => {
        const part = new Part([], () => map(withFormat({ kind: 'stored', ranges }, format), near))
        if (near?.hosts !== undefined) this.#hosts.set(part, near.hosts)
        return part
      })
    }
    const toParts = (splits: Split[]) => splits.map((split) => new Part([], () => map(split)))
    if ('files' in given) {
      const format = checkedFormat(given)
      return toParts(await fileSplits(this.#machine.files, [given.files].flat(), bytes, { format, inputs }))
    }
    const writer = new ChunkWriter(this.#shuffle.writer(undefined), this.#style, inputChunkChars)
    return toParts(await valueSplits(given, writer, bytes, signal))
  }

  /** Runs one task. If the job's lease was lost, it registers the job again and resubmits the task. */
  async #run(work: StepWork, near?: TaskSpec['near']): Promise<StepResult> {
    for (;;) {
      if (this.#references === 0) this.#assertOpen()
      const record = () => ({ name: this.#spec.name, atMs: this.#atMs, stages: this.stages })
      const presence =
        this.#presence?.isLost === false ? this.#presence : new JobPresence(this.#dependencies, record)
      this.#presence = presence
      try {
        const input = { ...work, ...this.#style, ...this.#params }
        const result = await presence.run({ ...this.#spec, near }, input)
        if ('lost' in result) await pause(this.#dependencies.world, lossPauseMs, undefined, true)
        return result
      } catch (error) {
        // Submit the task again if it was cancelled with the job's lease, or if its result expired unread.
        if (!presence.isLost && presence === this.#presence && !isAlthingError(error, 'not-found'))
          throw error
      }
    }
  }

  /** Yields a part's output. If it is lost midway, recomputes it and skips the pairs already yielded. */
  async *#read(part: Part): AsyncGenerator<Chunk> {
    for (let yielded = 0, losses = 1; ; losses++) {
      this.#assertOpen()
      const output = await part.get()
      const [segment] = output.partitions.flat()
      if (segment === undefined) return
      try {
        let seen = 0
        for await (const chunk of readSegment((file, index) => this.#shuffle.fetch(file, index), segment)) {
          const from = yielded - seen
          const length = lengthOf(chunk.keys)
          if (from <= 0) yield chunk
          else if (from < length)
            yield { keys: copyItems(chunk.keys, [], from), values: copyItems(chunk.values, [], from) }
          seen += length
          yielded = Math.max(yielded, seen)
        }
        return
      } catch (error) {
        if (!(error instanceof LostData)) throw error
        if (losses === maxLosses) throw unreachable(error.address)
        part.lose(output, error.address)
      }
    }
  }

  /** Drops one reference. Once closed, the job frees its outputs. After the last reference, it frees all the rest. */
  async #release(): Promise<void> {
    const isUnused = --this.#references === 0
    if (!this.#isClosed) return
    const presence = this.#presence
    this.#presence = undefined
    // The workers now drop the outputs. A derived data set that needs them has them recomputed.
    for (const part of [...this.#reduces, ...this.#maps.map((map) => map.part)]) part.output = undefined
    await presence?.close()
    if (!isUnused) return
    await this.#shuffle.close()
    await this.#machine.close()
    for (const parent of this.#parents) await parent.#release()
  }

  #assertOpen(): void {
    if (this.#isClosed) throw refusal('closed', `the data set of job ${this.#spec.name} was closed`)
  }
}

function progressOf(name: StageProgress['name'], parts: readonly Part[]): StageProgress {
  const outputs = parts.flatMap(({ output }) => output ?? [])
  return {
    name,
    tasks: parts.length,
    done: outputs.length,
    repeated: parts.reduce((sum, { losses }) => sum + losses, 0),
    records: outputs.reduce((sum, { records }) => sum + records, 0),
    bytes: bytesOf(outputs),
  }
}

// One map or reduce task, as it runs on a worker.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { InputFiles, TaskServices } from '../workers/machine.ts'
import { ChunkWriter, LostData, type Pairs, readSegment, type Segment } from './chunks.ts'
import type { AnyJob, Key } from './job-definition.ts'
import { type FileRange, readLines } from './lines.ts'
import { merge } from './merge.ts'
import { bytesOf } from './skew.ts'
import { snapshot } from './snapshot.ts'
import { SortBuffer } from './sort-buffer.ts'
import { type StoredRange, storedReader } from './stored-files.ts'

/** What one map task reads: lines, the values of segments, or their pairs. */
export type Split =
  | { readonly kind: 'lines'; readonly ranges: readonly FileRange[] }
  | { readonly kind: 'stored'; readonly ranges: readonly StoredRange[] }
  | { readonly kind: 'values' | 'pairs'; readonly segments: readonly Segment[] }

export type StepWork =
  | { readonly stage: 'map'; readonly split: Split; readonly input: number; readonly partitions: number }
  | { readonly stage: 'reduce'; readonly segments: readonly Segment[]; readonly isKept: boolean }

export type StepInput = StepWork & { readonly params: unknown; readonly compress: boolean }

export interface StepOutput {
  readonly worker: string
  readonly host?: string
  /** Sorted segments for each partition. A reduce task has one partition. */
  readonly partitions: readonly (readonly Segment[])[]
  readonly records: number
  readonly bytes: number
  /** Of the job: only the workers have its definition. */
  readonly splitInput?: number
}

/** Lost input is no failure of the task: another attempt would miss it too. */
export type StepResult = StepOutput | { readonly lost: string }

export interface StepParts {
  readonly job: AnyJob
  readonly services: TaskServices
  readonly files: InputFiles
  /** The task's limit. */
  readonly memory: number
  readonly worker: string
  readonly host: string
  readonly signal: AbortSignal
}

/** The rest of the memory is for input, sorting and garbage. */
const bufferShare = 0.25
/** What merging needs for each segment: a parsed chunk and the next one. */
const bytesPerSource = 4 * 1024 ** 2

export async function performStep(input: StepInput, parts: StepParts): Promise<StepResult> {
  try {
    return await new Step(input, parts).run()
  } catch (error) {
    if (error instanceof LostData) return { lost: error.address }
    throw error
  }
}

class Step {
  readonly #input: StepInput
  readonly #parts: StepParts
  readonly #writer: ChunkWriter

  constructor(input: StepInput, parts: StepParts) {
    this.#input = input
    this.#parts = parts
    this.#writer = new ChunkWriter((chunk, isKept) => parts.services.shelve(chunk, isKept), input.compress)
  }

  async run(): Promise<StepOutput> {
    const input = this.#input
    const { job, worker, host } = this.#parts
    for (const name of ['map', 'combine', 'partition', 'reduce'] as const) {
      const kind = job[name]?.constructor.name ?? 'Function'
      if (kind !== 'Function')
        throw invalidArgument(name, kind, 'a plain function, neither async nor a generator')
    }
    const partitions =
      input.stage === 'map'
        ? await this.#map(input.split, input.input, input.partitions)
        : [await this.#reduce(input.segments, input.isKept)]
    return {
      worker,
      host,
      partitions,
      records: this.#writer.records,
      bytes: bytesOf(partitions.flat()),
      splitInput: job.combine === undefined ? job.splitInput : undefined,
    }
  }

  async #map(split: Split, input: number, count: number): Promise<Segment[][]> {
    const { job, memory, signal } = this.#parts
    const partitions = Array.from({ length: count }, (): Segment[] => [])
    const buffer = new SortBuffer(job)
    const context = { params: this.#input.params, input }
    const lacksEmit = job.map.length === 1
    for await (const items of this.#itemsOf(split)) {
      signal.throwIfAborted()
      for (let at = 0; at < items.length; ) {
        do {
          if (job.map(items[at++], buffer.emit, context) !== undefined && lacksEmit) throw notEmitted('map')
        } while (at < items.length && !buffer.hasGrown)
        if (buffer.estimateBytes() > memory * bufferShare) await buffer.spill(this.#writer, partitions)
      }
    }
    await buffer.spill(this.#writer, partitions)
    return partitions
  }

  async *#itemsOf(split: Split): AsyncGenerator<readonly unknown[]> {
    if (split.kind === 'lines') {
      for (const range of split.ranges) yield* readLines(this.#parts.files, range)
      return
    }
    if (split.kind === 'stored') {
      for (const range of split.ranges) yield* readLines(storedReader(this.#parts.services, range), range)
      return
    }
    for (const segment of split.segments)
      for await (const pairs of this.#read(segment)) {
        const itemAt = (at: number): unknown =>
          split.kind === 'pairs' ? [pairs[at], pairs[at + 1]] : pairs[at + 1]
        yield Array.from({ length: pairs.length / 2 }, (_, i) => itemAt(2 * i))
      }
  }

  /** An external merge sort: with more segments than fit in memory, neighbours are merged first. */
  async #reduce(given: readonly Segment[], isKept: boolean): Promise<Segment[]> {
    const fanIn = Math.max(2, Math.floor(this.#parts.memory / bytesPerSource))
    let segments = given
    while (segments.length > fanIn) {
      const merged: Segment[] = []
      for (let at = 0; at < segments.length; at += fanIn)
        merged.push(...(await this.#pass(segments.slice(at, at + fanIn), false)))
      segments = merged
    }
    this.#writer.isKept = isKept
    this.#writer.records = 0
    return await this.#pass(segments, true)
  }

  async #pass(segments: readonly Segment[], isLast: boolean): Promise<Segment[]> {
    const { job, signal } = this.#parts
    const writer = this.#writer
    const reduce = isLast ? job.reduce?.bind(job) : undefined
    const isGrouped = reduce !== undefined || job.combine !== undefined
    let key: unknown
    let values: unknown[] = []
    const emit = (result: unknown): void => writer.add(key, snapshot(result))
    const endKey = (): void => {
      if (values.length === 0) return
      if (reduce === undefined) writer.add(key, values[0])
      else if (reduce(key as Key, values, emit, this.#input.params) !== undefined && reduce.length === 2)
        throw notEmitted('reduce')
      values = []
    }
    for await (const pairs of merge(segments.map((segment) => this.#read(segment)))) {
      signal.throwIfAborted()
      for (let at = 0; at < pairs.length; at += 2) {
        if (pairs[at] !== key || !isGrouped) endKey()
        key = pairs[at]
        if (job.combine === undefined || values.length === 0) values.push(pairs[at + 1])
        else values[0] = job.combine(values[0], pairs[at + 1])
        if (writer.isFull) await writer.flush()
      }
    }
    endKey()
    return await writer.cut()
  }

  #read(segment: Segment): AsyncGenerator<Pairs> {
    return readSegment((file, index) => this.#parts.services.fetch(file, index), segment)
  }
}

/** Other products take what these functions return. Here the job would succeed with no results. */
function notEmitted(name: 'map' | 'reduce'): Error {
  const parameters = name === 'map' ? 'item, emit' : 'key, values, emit'
  return new Error(
    `${name} returned a value, but only emitted ones count: write ${name}(${parameters}) and call emit`,
  )
}

// Runs one step of a map-reduce job on a worker. A map task turns its split of the input into sorted segments (runs
// of chunks in a file), for each partition. A reduce task merges one partition's segments, and calls `reduce`.
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { parseWorkingJson } from '../../../core/contracts/values.ts'
import type { InputFiles, TaskServices } from '../workers/machine.ts'
import type { Chunk, ChunkStyle } from './chunk-format.ts'
import { ChunkWriter, LostData, readSegment, type Segment } from './chunks.ts'
import { copyItems, itemAt } from './column.ts'
import type { FileFormat } from './file-format.ts'
import { type Items, readRecords } from './file-records.ts'
import type { AnyJob, MapContext } from './job-definition.ts'
import { notEmitted, shown, thrownAt } from './job-errors.ts'
import type { FileRange } from './lines.ts'
import { merge } from './merge.ts'
import { reduceAll, streamAll } from './reducing.ts'
import { bytesOf } from './skew.ts'
import { SortBuffer } from './sort-buffer.ts'
import { type StoredRange, storedReader } from './stored-files.ts'

type Lines =
  | { readonly kind: 'lines'; readonly ranges: readonly FileRange[] }
  | { readonly kind: 'stored'; readonly ranges: readonly StoredRange[] }

/** What one map task reads: lines, records of a format, the values of segments, or their pairs. */
export type Split =
  | Lines
  | { readonly kind: 'records'; readonly of: Lines; readonly format: FileFormat }
  | { readonly kind: 'values' | 'pairs'; readonly segments: readonly Segment[] }

export function withFormat(lines: Lines, format: FileFormat | undefined): Split {
  return format === undefined ? lines : { kind: 'records', of: lines, format }
}

export type StepWork =
  | { readonly stage: 'map'; readonly split: Split; readonly input: number; readonly partitions: number }
  | { readonly stage: 'reduce'; readonly segments: readonly Segment[]; readonly isKept: boolean }

export interface StepParams {
  /** The job's parameters, as plain JSON. */
  readonly params: unknown
  /** The parameters encoded by `taskJson`. Set only if plain JSON might lose part of them. */
  readonly markedParams?: string
}

export type StepInput = StepWork & ChunkStyle & StepParams

export interface StepOutput {
  readonly worker: string
  readonly host?: string
  /** Sorted segments for each partition. A reduce task has one partition. */
  readonly partitions: readonly (readonly Segment[])[]
  readonly records: number
  readonly bytes: number
  /** The job's `splitInput`. It is reported here because only the workers have the job's definition. */
  readonly splitInput?: number
}

/** Lost input is a result rather than a failure, because a retry of the task would miss it too. */
export type StepResult = StepOutput | { readonly lost: string }

export interface StepParts {
  readonly job: AnyJob
  readonly services: TaskServices
  readonly files: InputFiles
  /** The task's memory limit, in bytes. */
  readonly memory: number
  readonly worker: string
  readonly host: string
  readonly signal: AbortSignal
}

/** The share of a task's memory that buffers emitted pairs. The rest is for input, sorting and garbage. */
const bufferShare = 0.25
/** The memory that merging needs for each segment: one parsed chunk and the next one. */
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
    const { markedParams } = input
    this.#input = markedParams === undefined ? input : { ...input, params: parseWorkingJson(markedParams) }
    this.#parts = parts
    this.#writer = new ChunkWriter((chunk, isKept) => parts.services.shelve(chunk, isKept), input)
  }

  async run(): Promise<StepOutput> {
    const input = this.#input
    const { job, worker, host } = this.#parts
    for (const name of ['map', 'combine', 'partition', 'reduce'] as const) {
      const kind = job[name]?.constructor.name ?? 'Function'
      if (kind !== 'Function')
        throw invalidArgument(name, kind, 'a plain function, neither async nor a generator')
    }
    if (job.reduceStream !== undefined) {
      if (job.reduce !== undefined || job.combine !== undefined)
        throw invalidArgument('reduceStream', 'given', 'left out of a job that has reduce or combine')
      if (job.reduceStream.constructor.name.includes('Generator'))
        throw invalidArgument('reduceStream', 'a generator', 'an async function that calls emit')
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
    const buffer = new SortBuffer(job, count)
    const context = { params: this.#input.params, input }
    for await (const batch of this.#itemsOf(split)) {
      signal.throwIfAborted()
      const cursor = { at: 0 }
      while (cursor.at < batch.items.length) {
        try {
          mapSome(job, batch.items, cursor, buffer, context)
        } catch (error) {
          throw thrownAt(await batch.placeOf(cursor.at), error)
        }
        if (buffer.compactAndMeasure() > memory * bufferShare) await buffer.spill(this.#writer, partitions)
      }
    }
    await buffer.spill(this.#writer, partitions)
    await this.#writer.stored()
    return partitions
  }

  async *#itemsOf(split: Split, format?: FileFormat): AsyncGenerator<Items> {
    const { files, services } = this.#parts
    if (split.kind === 'records') yield* this.#itemsOf(split.of, split.format)
    else if (split.kind === 'lines')
      for (const range of split.ranges) yield* readRecords(files, range, format)
    else if (split.kind === 'stored')
      for (const range of split.ranges)
        yield* readRecords({ ...files, ...storedReader(services, range) }, range, format)
    else
      for (const segment of split.segments)
        for await (const { keys, values } of this.#read(segment)) {
          const items = copyItems(values, []).map((value, at) =>
            split.kind === 'pairs' ? [itemAt(keys, at), value] : value,
          )
          yield { items, placeOf: (at) => `item ${shown(items[at])}` }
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
    const batches = merge(segments.map((segment) => this.#read(segment)))
    const parts = { job, signal, params: this.#input.params, writer: this.#writer }
    if (isLast && job.reduceStream !== undefined) await streamAll(batches, parts)
    else await reduceAll(batches, parts, isLast)
    const merged = await this.#writer.cut()
    await this.#writer.stored()
    return merged
  }

  #read(segment: Segment): AsyncGenerator<Chunk> {
    return readSegment((file, index) => this.#parts.services.fetch(file, index), segment)
  }
}

/** Maps items until the buffer's size should be estimated again. If `map` throws, the cursor stays at that item. */
function mapSome(
  job: AnyJob,
  items: readonly unknown[],
  cursor: { at: number },
  buffer: SortBuffer,
  context: MapContext,
): void {
  // A `map` that declares only (item) and returns a value has misunderstood the API.
  const lacksEmit = job.map.length === 1
  do {
    if (job.map(items[cursor.at], buffer.emit, context) !== undefined && lacksEmit) throw notEmitted('map')
  } while (++cursor.at < items.length && !buffer.hasGrown)
}

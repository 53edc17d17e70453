// The interface between a worker and its machine. `node-machine.ts` is the real one, `world-machine.ts` the simulated.
import type { RetryHint } from '../../../core/retries/retry-errors.ts'
import type { Operation, Compare } from '../../../core/contracts/store.ts'
import type { Disk, Network } from '../../../core/contracts/world.ts'
import type { ReadFileOptions } from '../../files/file-types.ts'
import type { Measured, TaskFailure, TaskRecord } from '../records.ts'
import type { ResourceOptions, Resources } from '../resources.ts'
import type { Refusal } from '../../../core/retries/refusal-wait.ts'

/** Configures where a worker runs tasks. Omitted resources default to the machine's capacity. */
export interface MachineOptions extends ResourceOptions {
  /**
   * The module that exports the tasks, as a path or URL. Or an object of functions: these run on the worker's own event loop, and their limits are not enforced.
   */
  readonly tasks?: string | URL | object
  /** Where the functions of a module run. A thread starts faster, but only its heap is limited. Default `'process'`. */
  readonly isolation?: 'process' | 'thread'
  /** Map-reduce jobs may read files below these folders. Default: the current folder. */
  readonly folders?: readonly string[]
  /** The directory for intermediate data. Default: the system's temporary directory. */
  readonly scratch?: string
  /** Cancels the worker's startup while it waits for the module or the store. */
  readonly signal?: AbortSignal
}

export type OpenMachine = (options: MachineOptions) => Promise<Machine>

export interface Machine {
  readonly name: string
  readonly capacity: Resources
  /** The names of the tasks and map-reduce jobs that this machine can run. */
  readonly functions: readonly string[]
  /** The network over which intermediate map-reduce data is exchanged. */
  readonly network: Network
  readonly disk: Disk
  readonly files: InputFiles
  /** Measures resource usage. Rates cover the time since the previous call. */
  measure(): Measured
  /** Runs one attempt, and never rejects. After an abort, the task is killed unless it stops in {@link graceMs}. */
  run(call: TaskCall, services: TaskServices, signal: AbortSignal): Promise<TaskOutcome>
  /** Closes this handle and releases its resources. */
  close(): Promise<void>
}

export const graceMs = 2_000

export interface InputFiles {
  /** Lists the file at `path`, or all files under it if it is a directory. */
  list(path: string): Promise<readonly { readonly path: string; readonly bytes: number }[]>
  /** Streams a file in chunks, starting at the byte `offset`. */
  read(path: string, offset: number): AsyncIterable<Uint8Array>
  /** Decompresses a gzip stream. If absent, as in the simulator, files are decompressed whole in memory. */
  readonly gunzip?: (pieces: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>
}

/** Describes one attempt of a task. Can be passed to `structuredClone`. */
export interface TaskCall {
  /** The task id, in the escaped form used in store keys. */
  readonly id: string
  readonly task: TaskRecord
  readonly worker: string
  /** The host part of the worker's address. */
  readonly host: string
  readonly token: number
  /** The task's input, encoded as JSON. */
  readonly input: Uint8Array
  readonly saved: Uint8Array | undefined
}

export type TaskOutcome =
  /** The task succeeded, and `result` is its return value as JSON. */
  | {
      readonly result: Uint8Array
      readonly writes: readonly Operation[]
      readonly compare?: readonly Compare[]
    }
  | { readonly failure: TaskFailure; readonly wish?: RetryHint; readonly refusal?: Refusal }

/** The location of the intermediate data that one attempt wrote. */
export interface ShelfFile {
  readonly address: string
  readonly file: string
  /** The key that encrypts the file's chunks, in base64. */
  readonly secret: string
}

/** The worker functions that a running task can call, even from a child process. */
export interface TaskServices {
  /** Says whether the task is waiting for other tasks. */
  setWaiting?(isWaiting: boolean): Promise<void>
  /** Saves a checkpoint from which a later attempt can resume. */
  save(state: Uint8Array): Promise<void>
  /** Appends a chunk of intermediate output to the file of the current task attempt. */
  shelve(chunk: Uint8Array, isKept: boolean): Promise<ShelfFile>
  /** Fetches a chunk of intermediate data. Resolves to `undefined` if it is lost. */
  fetch(file: ShelfFile, index: number): Promise<Uint8Array | undefined>
  /** Reads a file from `althing.files`. */
  read(path: string, options: Omit<ReadFileOptions, 'signal'>): Promise<Uint8Array>
}

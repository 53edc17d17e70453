// What an engine's own run store offers beyond `RunStore`. A store's format level says whether its runs are there.
import type { JobToAdd } from '../../../core/contracts/job-store.ts'
import type { Fence, Store } from '../../../core/contracts/store.ts'
import type { RunRecord } from '../model/run-record.ts'
import type { Write } from './keyed-jobs.ts'
import type { RunJob, RunJobs, Wake } from './run-jobs.ts'
import type { InboxEntry, LateSignal, RunCommit, RunHead, RunStore } from './run-store.ts'
import type { World } from '../../../core/contracts/world.ts'
import type { CancelReason } from '../model/run-status.ts'

export interface TableJobs extends RunJobs {
  /** The jobs of a wake, each with the engine's name for its queue. */
  additionsOf(wake: Wake): { readonly queue: string; readonly job: JobToAdd }[]
  /** A hook around each try of a task's commit. Tests use it to simulate crashes. */
  advancing?(commit: RunCommit, send: () => Promise<boolean>): Promise<boolean>
}

/** The first task of a run, in the process that has started it. No queue has this job. */
export interface HeldJob extends RunJob {
  /** One of its commits has let the run go. */
  isReleased?: true
}

const heldPrefix = 'held/'

/** It holds while the run belongs to the lease `owner`. Only `RunTables` can check it. */
export function heldFence(path: string, owner: number, token: number): Fence {
  return { key: `${heldPrefix}${owner}/${path}`, token }
}

export function holderOf({ key }: Fence): { readonly owner: number; readonly path: string } | undefined {
  if (!key.startsWith(heldPrefix)) return undefined
  const [, owner, ...path] = key.split('/')
  return { owner: Number(owner), path: path.join('/') }
}

/** All that the keys hold of one run, and the transaction that deletes them. */
export interface MovedRun extends Write {
  readonly run: RunHead
  /** Its version in the tables. */
  readonly stamp: number
  readonly untilMs: number | undefined
  readonly cancel: CancelReason | undefined
  readonly inbox: readonly InboxEntry[]
  readonly named: ReadonlyMap<string, string>
  readonly kept: readonly InboxEntry[]
  readonly late: readonly LateSignal[]
  readonly wasCancelledLate: boolean
}

/** All that the tables hold of one run. */
export interface WholeRun extends Omit<MovedRun, keyof Write | 'stamp'> {
  /** It belongs to its starter, and so has no job. */
  readonly isHeld: boolean
}

export interface StoredReceipt {
  readonly isReply: boolean
  readonly id: string
  readonly untilMs: number
  /** JSON text. */
  readonly body: string
}

/** The tables as a whole. Their pages are no snapshot, but `state` differs after any write. */
export interface RunContents {
  survey(): Promise<{ readonly runs: number; readonly state: string }>
  runs(): AsyncIterable<readonly WholeRun[]>
  receipts(): AsyncIterable<readonly StoredReceipt[]>
  clear(): Promise<void>
  close(): Promise<void>
}

export interface RunTables extends RunStore {
  /** Commits a start without its job, and gives the run to a lease. Resolves with a token below that of any later job. */
  startHeld(commit: RunCommit, owner: number): Promise<number | false | 'use-queue'>
  /** Gives the run to this job, if the lease still has it. */
  release(owner: number, wake: Wake): Promise<void>
  ownerOf(run: RunHead): number | undefined
  /** The paths of the runs that belong to this lease, or to one that has ended. */
  heldBy(owner: number | undefined, signal: AbortSignal): Promise<string[]>
  /** Returns what stops it. */
  onRelease(path: string, owner: number, hear: () => void): () => void
  /** False: another process has moved it. */
  import(moved: MovedRun): Promise<boolean>
  /** From now on, commits take this run from the keys as if it had been read here, with this stamp. */
  adopt(run: RunHead, stamp: number): void
  /** Whether it has committed the start of this record. */
  knows(record: RunRecord): boolean
  close(): Promise<void>
}

/** `used`: the store had to be new. */
export type RaiseOutcome = 'raised' | 'used' | 'older-workers'

export interface LevelParts {
  readonly store: Store
  readonly world: World
  /** For calls to the tables. Default: the store's. */
  readonly timeoutMs?: number | undefined
}

export interface RunFormat {
  /** Why this store cannot have the tables, if so. */
  obstacle(): Promise<string | undefined>
  /** What creating the tables would break beside the store, if anything. */
  harm(): Promise<string | undefined>
  /** Does what `raise(false)` would, and rolls it back. */
  rehearse(): Promise<RaiseOutcome>
  /** Creates or updates the tables, without using them. */
  prepare(): Promise<void>
  /** Creates the tables, and raises the store's level. Nobody can then write a run to the keys. Idempotent. */
  raise(onlyIfNew: boolean): Promise<RaiseOutcome>
  /** For a migration from or to a store whose level is raised. */
  contents(): RunContents
  /** For a store whose level is raised. */
  open(parts: LevelParts, jobs: TableJobs): RunTables
}

/** Absent unless the engine has tables for runs. */
export function runFormatOf(store: Store): Promise<RunFormat> | undefined {
  return store.control?.runFormat?.() as Promise<RunFormat> | undefined
}

import type { WorkerRecord } from '../records.ts'
import type { Resources } from '../resources.ts'

/** A worker that has room for a task. */
export interface Candidate {
  readonly worker: WorkerRecord
  /** The resources that other tasks have not reserved. */
  readonly free: Resources
  /** The worker's measured CPU usage, from 0 to 1. */
  readonly load: number
}

/** A function that scores a worker for a task. The worker with the highest score gets the task. */
export type FitScore = (needs: Resources, candidate: Candidate) => number

/** Prefers the emptiest worker: tasks disturb each other least. */
export const spread: FitScore = (needs, { free, load }) =>
  0.3 * (1 - needs.cpu / free.cpu) + 0.3 * (1 - needs.memory / free.memory) + 0.4 * (1 - load)

/** Prefers the fullest worker: whole workers stay free for large tasks. */
export const pack: FitScore = (needs, { free }) =>
  0.5 * (needs.cpu / free.cpu) + 0.5 * (needs.memory / free.memory)

// A wait that has lost a `Promise.race` may still have a `then` callback. That may set a flag, or only shape a value
// that nobody reads. Dry replays with and without the signal tell which
// (docs/design/workflow-engine.md#a-loser-of-a-race-takes-no-signal).
import { nextOrderIn, type RunRecord, type StepRecord } from '../model/run-record.ts'

/** Replays a history without starting anything. Equal results mean that the function has taken the same course. */
export type CourseOf = (record: RunRecord) => Promise<string>

const maxEndTrials = 8

/** Whether the function takes another course if this wait gets the signal, either at once or after its open sleeps. */
export async function isNoticed(
  courseOf: CourseOf,
  record: RunRecord,
  wait: StepRecord,
  value: string | undefined,
): Promise<boolean> {
  const sleeps = record.steps
    .filter(({ kind, state }) => kind === 'sleep' && state === 'open')
    .sort((a, b) => (a.dueMs ?? 0) - (b.dueMs ?? 0))
  if (sleeps.length === 0) return true
  const courseAfter = (ended: readonly StepRecord[]): Promise<string> => {
    const firstOrder = nextOrderIn(record)
    const steps = record.steps.map((step): StepRecord => {
      const at = ended.indexOf(step)
      const result = step === wait ? value : undefined
      return at === -1 ? step : { ...step, state: 'done', order: firstOrder + at, result }
    })
    return courseOf(structuredClone({ ...record, steps }))
  }
  for (const later of [[], sleeps])
    if ((await courseAfter([wait, ...later])) !== (await courseAfter(later))) return true
  return false
}

export function hasLateSignal({ lateSignal, state }: StepRecord): boolean {
  return lateSignal !== undefined && state === 'done'
}

/** For a function that has ended: the signals that losers have taken, and without which it would have done the same. */
export async function unnoticedSignals(courseOf: CourseOf, record: RunRecord): Promise<string[]> {
  const course = await courseOf(structuredClone(record))
  const names = [] as string[]
  for (const wait of record.steps.filter(hasLateSignal).slice(-maxEndTrials)) {
    const open: StepRecord = { ...wait, state: 'open', order: undefined, result: undefined }
    const steps = record.steps.with(record.steps.indexOf(wait), open)
    if ((await courseOf(structuredClone({ ...record, steps }))) === course) names.push(wait.lateSignal ?? '')
  }
  return names
}

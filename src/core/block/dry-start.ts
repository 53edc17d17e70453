// `althing workflows check` loads an application to get its definitions. Meanwhile `open` returns a client whose store
// never answers, so that application gets no job, lock or lease, and writes nothing.

/** Replays one stored run, and starts no step. */
export type DryReplay = (
  path: string,
  record: object,
  signal: AbortSignal,
) => Promise<{
  readonly problem?: string | undefined
  readonly warning?: string | undefined
  /** What the warning means for this run. */
  readonly detail?: string
}>

/** What the command hears from the application. */
export interface DryStart {
  /** `undefined` for a pool or client. */
  opened(url: string | undefined): void
  defined(name: string, replay: DryReplay): void
}

/**
 * A property of `globalThis`, since the command and the application need not share one copy of this module. As an option
 * of `open`, it marks the command's own client.
 */
export const dryStartKey = Symbol.for('althing.dry-start')

export function dryStart(): DryStart | undefined {
  return Reflect.get(globalThis, dryStartKey) as DryStart | undefined
}

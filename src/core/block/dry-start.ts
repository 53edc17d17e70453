// `althing workflows check` loads an application to get its definitions. Meanwhile `open` returns a client whose
// store never answers, so that the application gets no job, lock or lease, and writes nothing.

/** The code of one workflow. */
export interface DryReplay {
  /** The versions that it has, oldest first. */
  readonly versions: readonly number[]
  /** Replays one stored run, and starts no step. */
  check(
    path: string,
    record: object,
    signal: AbortSignal,
  ): Promise<{ readonly problem?: string | undefined; readonly warning?: string | undefined }>
}

/** The callbacks through which the application reports to the command. */
export interface DryStart {
  /** Reports a call of `open`. The URL is `undefined` if the application passed a pool or client. */
  opened(url: string | undefined): void
  defined(name: string, replay: DryReplay): void
}

/**
 * The key of the {@link DryStart} in `globalThis`: the command and the application may load separate copies of this
 * module. As an option of `open`, it marks the command's own client.
 */
export const dryStartKey = Symbol.for('althing.dry-start')

export function dryStart(): DryStart | undefined {
  return Reflect.get(globalThis, dryStartKey) as DryStart | undefined
}

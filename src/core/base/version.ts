/** The version of this package. It is written out because a bundled application has no `package.json` to read. */
export const version: string = '0.8.0'

/** The part of a host's or worker's record that tells operators which process it is. */
export interface ProcessRecord {
  /** The name of the process, by default its host and process id. */
  readonly program: string
  /** The version of Althing that the process runs. Absent if it is too old to say. */
  readonly althing?: string | undefined
}

/** Returns null if a process is too old to say: up to 0.3.0, nodes reported 0.1.0 and workers nothing. */
export function knownVersion(reported: unknown): string | null {
  return typeof reported === 'string' && reported !== '0.1.0' ? reported : null
}

export function shownVersion(reported: string | null): string {
  return knownVersion(reported) ?? 'too old to say'
}

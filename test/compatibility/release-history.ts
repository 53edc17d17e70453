export interface PastRelease {
  readonly commit: string
  /** The value of `ALTHING_COMPATIBILITY` that its programs need. */
  readonly compatibility?: string
}

/** Version 0.2.0. */
export const newestRelease: PastRelease = { commit: 'e6541b5' }

/** Oldest first. The second is version 0.1.0. */
export const releaseHistory: readonly PastRelease[] = [
  { commit: 'd5745e6', compatibility: '0.1' },
  { commit: '9de544b', compatibility: '0.1' },
  newestRelease,
]

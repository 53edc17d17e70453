export interface PastRelease {
  readonly commit: string
  /** Its number. Up to 0.3.0, every package called itself 0.1.0. */
  readonly version?: string
}

/** Oldest first. `npm run release` adds the next. */
export const releaseHistory: readonly PastRelease[] = [
  { commit: 'd5745e6' },
  { commit: '9de544b', version: '0.1.0' },
  { commit: 'e6541b5', version: '0.2.0' },
  { commit: '90648135', version: '0.3.0' },
  { commit: '5f4eb5b7', version: '0.4.0' },
  { commit: '3928da52', version: '0.5.0' },
  { commit: '9cfd5c5f', version: '0.6.0' },
  { commit: '761f4cb5', version: '0.7.0' },
]

export const newestRelease = releaseHistory.at(-1) as PastRelease

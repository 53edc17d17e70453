import { clusterEntry, pastCount } from '../cluster-entry.ts'

export const entry = clusterEntry('a count, at a past revision, over 2,000 keys', '', pastCount)

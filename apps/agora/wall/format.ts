import type { ClusterEvent } from '../src/wall/wall-state.ts'

export const none = '–'

export const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })
  .format

const clockFormat = new Intl.DateTimeFormat('en', { timeStyle: 'medium', hourCycle: 'h23' })
export const clock = (atMs: number): string => clockFormat.format(atMs)

export function latency(ms: number): string {
  return ms >= 1_000 ? `${(ms / 1_000).toFixed(1)} s` : `${ms.toFixed(ms < 10 ? 1 : 0)} ms`
}

/** Rounded down: only a run without a fault shows 100 %. */
export function percent(share: number): string {
  return share === 1 ? '100 %' : `${(Math.floor(share * 100_000) / 1_000).toFixed(3)} %`
}

const happenings: Readonly<Record<ClusterEvent['kind'], readonly [text: string, tone: string]>> = {
  stopped: ['died', 'bad'],
  paused: ['paused', 'warn'],
  resumed: ['resumed', 'good'],
  started: ['started', 'good'],
  leads: ['leads', 'dim'],
}

export const eventText = ({ process, kind }: ClusterEvent): string => `${process} ${happenings[kind][0]}`
export const eventTone = ({ kind }: ClusterEvent): string => happenings[kind][1]

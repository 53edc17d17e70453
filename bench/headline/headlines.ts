import { agoraHeadline } from './agora/agora-headline.ts'
import { cacheHeadline } from './cache/cache-headline.ts'
import type { Headline } from './headline.ts'
import { partitionHeadline } from './partition/partition-headline.ts'
import { resilienceHeadline } from './resilience/resilience-headline.ts'
import { ringHeadline } from './ring/ring-headline.ts'
import { schedulerHeadline } from './scheduler/scheduler-headline.ts'
import { tracingHeadline } from './tracing/tracing-headline.ts'
import { trafficHeadline } from './traffic/traffic-headline.ts'

/** In the order in which they run and are shown. */
export const headlines = {
  agora: agoraHeadline,
  partition: partitionHeadline,
  traffic: trafficHeadline,
  cache: cacheHeadline,
  ring: ringHeadline,
  resilience: resilienceHeadline,
  scheduler: schedulerHeadline,
  tracing: tracingHeadline,
} as const satisfies Readonly<Record<string, Headline>>

export type HeadlineName = keyof typeof headlines

export const headlineNames = Object.keys(headlines) as readonly HeadlineName[]

import { z } from 'zod'
import type { Althing } from '../../althing.ts'
import type { Background } from '../background.ts'

const whole = (min: number, max: number) => z.number().int().min(min).max(max)

const settingsForm = z.object({
  /** Credits in one tip. */
  tipMax: whole(1, 1_000).default(20),
  /** A post that so many agents have reported is hidden. */
  reportsToHide: whole(1, 20).default(5),
  /** A reported post with one of these words is hidden at once. */
  blockedWords: z.array(z.string().min(2).max(32)).max(1_000).default([]),
  /** Agents that get a new digest each minute. */
  digestsPerRun: whole(0, 5_000).default(500),
  /** A post is hot once a worker has been asked for it so often within five seconds. */
  readsToBeHot: whole(1, 1_000_000).default(100),
})

export type Settings = z.output<typeof settingsForm>

/** The limits that operators change while Agora runs, in the configuration `agora`. The defaults hold until it has been read. */
export function followSettings(althing: Althing, background: Background): () => Settings {
  let settings = settingsForm.parse({})
  background.repeat(async (signal) => {
    const reader = althing.config.open('agora', { schema: settingsForm, signal })
    for await (const { values } of reader.changes) settings = values
    await reader.close()
  })
  return () => settings
}

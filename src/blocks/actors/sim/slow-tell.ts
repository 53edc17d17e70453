import { pause } from '../../../core/contracts/waiting.ts'
import { insisted, tried, type User } from '../../../testing/recipe-simulation/user.ts'
import { ActorService } from '../actor-service.ts'
import type { Actors } from '../actor-types.ts'

const workMs = 62_000

/** Simulates a tell that takes over a minute, with no `timeout`. It must end, and only a new owner may restart it. */
export class SlowTell {
  readonly #tokens = new Set<number>()

  /** Resolves when the tell's result is stored. */
  async run(user: User): Promise<void> {
    const service = new ActorService(user)
    const imports = service.open('imports', {
      state: { isDone: false },
      partitions: 1,
      methods: {
        load: async (self) => {
          if (self.state.isDone) return
          if (this.#tokens.has(self.token))
            user.observations.violated(
              'slow-work-runs-once',
              'a slow tell was begun again, although it has no timeout and its host has kept the actor',
            )
          this.#tokens.add(self.token)
          await pause(user.world, workMs, self.signal)
          self.set('isDone', true)
        },
      },
    })
    await insisted(user, () => imports.tell('ada', 'load'))
    await insisted(user, () => imports.host({ ttl: user.configuration.ttlMs }))
    while ((await tried(user, () => imports.peek([{ id: 'ada', field: 'isDone' }])))?.[0] !== true) {
      await replayParked(user, imports)
      await pause(user.world, 2_000)
    }
    await service.close()
  }
}

/** Faults can kill so many hosts in a row that a harmless message is blamed. This replays it, as an operator would. */
export async function replayParked(
  user: User,
  actors: Pick<Actors<never>, 'deadLetters' | 'replayDeadLetter'>,
): Promise<void> {
  const letters = await tried(user, async () => await actors.deadLetters({ limit: 1_000 }))
  for (const { id, error } of letters ?? [])
    if (isParked(error)) await tried(user, () => actors.replayDeadLetter(id), ['not-found'])
}

export function isParked(text: string): boolean {
  return text.includes('its process died')
}

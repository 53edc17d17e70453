import { expect, test } from 'vitest'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { textHash } from './text-hash.ts'
import { TextTable } from './text-table.ts'

test.each([
  ['good hashes', (name: string) => textHash(name)],
  ['hashes that collide', (name: string) => textHash(name) % 3],
])('answers as a Map does, with %s', (_, hashOf) => {
  const random = new SeededRandom('texts')
  const [table, map] = [new TextTable(), new Map<string, string>()]
  for (let step = 0; step < 3_000; step++) {
    const name = random.pick(['', 'é', '😀', '\ud800']) + random.integer(0, 40)
    expect([table.get(name, hashOf(name)), table.size]).toEqual([map.get(name), map.size])
    if (random.integer(0, 3) === 0) {
      table.delete(name, hashOf(name))
      map.delete(name)
    } else {
      const value = random
        .pick(['1\t', '中', `${step}`])
        .repeat(step % 500 === 0 ? 40_000 : random.integer(0, 90))
      table.set(name, hashOf(name), value)
      map.set(name, value)
    }
  }
})

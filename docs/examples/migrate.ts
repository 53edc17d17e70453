import { open } from 'althing'
import { Migration } from 'althing/migration'
import { createNodeWorld } from 'althing/world'

const old = await open('memory:')
const next = await open('memory:') // any two engines
await old.store.put('stock/apples', 3)

const migration = await Migration.begin({
  from: old.raw,
  to: next.raw,
  world: createNodeWorld({ dataFolder: './data' }),
})
// While programs still write: `await migration.follow(signal)`, until the signal fires.
const { keys } = await migration.cutOver() // nobody writes to the old store any more
console.log(keys, (await next.store.get('stock/apples'))?.value)
await Promise.all([old.close(), next.close()])

import { open } from 'althing'
import { openClusterNode } from 'althing/engines'
import { createNodeWorld } from 'althing/world'

const world = createNodeWorld({ dataFolder: './data/profiles' })
const members = [{ id: 1, address: '127.0.0.1:0' }]
const node = await openClusterNode({ world, id: 1, clusterId: 'social', members })
const althing = await open(`althing://${node.address}?shards=profiles`)

// The request that saves a profile sends the token back.
const saving = althing.shards.session()
await althing.store.put('ann', 'likes tea', { session: saving })
const headers = { 'althing-session': saving.token }

// The next request may reach another server, and another copy.
const session = althing.shards.session(headers['althing-session'])
console.log((await althing.store.get('ann', { consistency: 'session', session }))?.value)

await althing.close()
await node.close()

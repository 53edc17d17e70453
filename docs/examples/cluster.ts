import { open } from 'althing'
import { openClusterNode } from 'althing/engines'
import { createNodeWorld } from 'althing/world'

const world = createNodeWorld({ dataFolder: './data' })
const node = await openClusterNode({
  world,
  id: 1,
  clusterId: 'shop',
  members: [{ id: 1, address: '127.0.0.1:0' }], // port 0: any free one; on real machines name it
})

const althing = await open(`althing://${node.address}`, { clusterId: 'shop' })
await althing.store.put('greeting', 'hello')
console.log((await althing.store.get('greeting'))?.value)
await althing.close()
await node.close()

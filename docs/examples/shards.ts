import { open } from 'althing'
import { openClusterNode } from 'althing/engines'
import { createNodeWorld } from 'althing/world'

const world = createNodeWorld({ dataFolder: './data/bank' })
const members = [{ id: 1, address: '127.0.0.1:0' }]
const node = await openClusterNode({ world, id: 1, clusterId: 'bank', members })

const althing = await open(`althing://${node.address}?shards=accounts&by=range&boundaries=m`)
await althing.store.transaction().thenPut('ann', 70).thenPut('zoe', 30).commit() // on two shards

const { items } = await althing.store.list('')
console.log(items.map(({ key, value }) => `${key} ${value}`)) // [ 'ann 70', 'zoe 30' ]
await althing.close()
await node.close()

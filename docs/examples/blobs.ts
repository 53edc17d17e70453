import { buffer } from 'node:stream/consumers'
import { openBlobs } from 'althing'

const blobs = await openBlobs('memory:') // or 'file:./data', 'althing://…', 's3://BUCKET/PREFIX'

const { etag } = await blobs.put('notes/ada', Buffer.from('Hello, Ada'), { contentType: 'text/plain' })
await blobs.put('notes/ada', Buffer.from('Hello again'), { ifMatch: etag }) // only if nobody came between

const { info, body } = await blobs.get('notes/ada', { offset: 6 })
console.log(info.size, String(await buffer(body)))

console.log((await blobs.list({ delimiter: '/' })).prefixes)
await blobs.close()

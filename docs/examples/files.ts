import { open } from 'althing'

const althing = await open('memory:')
const { files } = althing

await files.mkdir('/reports')
await files.setQuota('/reports', { bytes: '1GiB', names: 1000 })

// Build a directory aside, then publish it in one step.
await files.write('/drafts/may/sales.csv', 'tea,4\n')
await files.append('/drafts/may/sales.csv', 'rice,9\n')
await files.rename('/drafts/may', '/reports/may')
console.log(await files.readText('/reports/may/sales.csv', { offset: 6, length: 4 }))

// Streams go in and out. Any async iterable will do, such as fs.createReadStream().
const { body } = await files.stream('/reports/may/sales.csv')
await files.write('/reports/copy.csv', body, { ifAbsent: true })

const writer = await files.openWriter('/reports/log')
await writer.append('published\n')
await writer.close()

console.log((await files.list('/reports')).entries.map(({ name }) => name))
console.log((await files.usage('/reports')).bytes)
await althing.close()

import { open } from 'althing'
import type { MapReduceJob } from 'althing/compute'

const wordCount: MapReduceJob<string, string, number> = {
  map(line, emit) {
    for (const word of line.split(' ')) emit(word, 1)
  },
  combine: (a, b) => a + b,
}

const althing = await open('memory:')
await althing.compute.work({ tasks: { wordCount } }) // in production: tasks: './jobs.js'

const counts = await althing.compute.mapReduce('wordCount', { input: ['to be', 'or not to be'] })
console.log(Object.fromEntries(await counts.toArray())) // { be: 2, not: 1, or: 1, to: 2 }
await althing.close()

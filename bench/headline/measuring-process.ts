// Runs one headline and sends its comparison to the parent. Arguments: the name, then the headline's options.
import { type HeadlineName, headlines } from './headlines.ts'

// The servers that a headline has started end when this process exits.
process.once('disconnect', () => process.exit(1))
const [name, ...args] = process.argv.slice(2)
const comparison = await headlines[name as HeadlineName].prepare(args)()
process.send?.(comparison, () => process.exit(0))

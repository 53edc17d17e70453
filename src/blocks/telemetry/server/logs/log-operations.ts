import { z } from 'zod'
import { formatTable } from '../../../../core/base/format-table.ts'
import { formatTime } from '../../../../core/base/format-time.ts'
import { operationsOn } from '../../../../core/block/operation.ts'
import type { LogLine } from '../../logs/log-line.ts'
import { asker } from '../asker.ts'
import { logLine, logQuestion } from './log-form.ts'

export const about = 'search the logs of all nodes and programs'
export const tag = 'logs'

const { read } = operationsOn(({ ask }) => asker(ask))

export const operations = {
  list: read({
    summary: 'search the logs of all nodes and programs, the newest first',
    input: logQuestion,
    answer: z.array(logLine),
    access: 'overview',
    run: async (ask, question) => (await ask('telemetry.logs.find', { question })) as readonly LogLine[],
    show: formatLogs,
  }),
}

/** Prints the newest line last, as in a log file. */
function formatLogs(lines: readonly LogLine[]): string {
  if (lines.length === 0) return 'no line matches\n'
  const rows = lines.toReversed().map(({ atMs, level, service, message, fields }) => {
    const pairs = Object.entries(fields).map(([name, value]) => `${name}=${JSON.stringify(value)}`)
    return [formatTime(atMs), level, service, [message, ...pairs].join(' ')]
  })
  return formatTable([['TIME', 'LEVEL', 'SERVICE', 'MESSAGE'], ...rows])
}

import { z } from 'zod'
import { checkedDocument } from '../../../../core/block/checked-document.ts'
import type { OperatorCalls, Plain } from '../../../../cluster/operating/operator-calls.ts'
import type { LogLine } from '../../logs/log-line.ts'
import { decodeLogs } from '../../otlp/otlp-codec.ts'
import { type LogQuestion, logQuestionForm } from './log-form.ts'
import { type LogStore, newestFirst } from './log-store.ts'
import { otlpBody } from '../otlp-body.ts'
import type { OtherMembers } from '../other-members.ts'

const findSchema = z.object({ question: logQuestionForm, isHere: z.boolean().optional() })

/** Registers a node's calls for logs. Each node keeps the lines that it receives, and a search asks all nodes. */
export function registerLogCalls(store: LogStore, others: OtherMembers, operators: OperatorCalls): void {
  const find = async (question: LogQuestion): Promise<readonly LogLine[]> => {
    const theirs = await others.ask<LogLine>('telemetry.logs.find', { question, isHere: true })
    return newestFirst([...store.find(question), ...theirs]).slice(0, question.limit)
  }
  operators.register(
    {
      'telemetry.logs.add': async (argument) => {
        const { body, format } = checkedDocument('body', otlpBody, argument)
        store.add(decodeLogs(body, format))
        return 0
      },
      'telemetry.logs.find': async (argument) => {
        const { question, isHere = false } = checkedDocument('question', findSchema, argument)
        return (isHere ? store.find(question) : await find(question)) as unknown as Plain
      },
    },
    { isAudited: false },
  )
}

/** Tests of workflows: {@link testWorkflow} skips time and crashes the worker, and {@link replayWorkflow} checks new code against stored histories. */
export { replayWorkflow } from './replay-workflow.ts'
export { testWorkflow, type WorkflowTest, type WorkflowTestOptions } from './test-workflow.ts'

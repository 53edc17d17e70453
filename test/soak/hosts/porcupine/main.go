// Reads operations on compare-and-set registers as JSON, and prints Porcupine's verdict: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// The Operation of althing/testing/history, with whole numbers as times.
type operation struct {
	Op, Key, Outcome     string
	Input, Output        any
	CalledAt, ReturnedAt int64
}

// A register holds a string, or nil before its first write.
func step(state, input, _ any) (bool, any) {
	op := input.(operation)
	switch op.Op {
	case "read":
		return op.Output == state, state
	case "write":
		return true, op.Input
	case "cas":
		pair := op.Input.([]any)
		matches := pair[0] == state
		if matches {
			state = pair[1]
		}
		return op.Outcome == "unknown" || op.Output == matches, state
	}
	panic("unknown operation " + op.Op)
}

func byKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	keys := map[string][]porcupine.Operation{}
	for _, each := range history {
		key := each.Input.(operation).Key
		keys[key] = append(keys[key], each)
	}
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

func main() {
	var operations []operation
	if err := json.NewDecoder(os.Stdin).Decode(&operations); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, op := range operations {
		if op.Outcome == "fail" || (op.Outcome == "unknown" && op.Op == "read") {
			continue
		}
		if op.Outcome == "unknown" {
			// It may take effect at any later time. After all others is the same as never.
			op.ReturnedAt = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.CalledAt, Return: op.ReturnedAt})
	}
	model := porcupine.Model{Init: func() any { return nil }, Step: step, Partition: byKey}
	fmt.Print(porcupine.CheckOperationsTimeout(model, history, 5*time.Minute))
}

"""Activates all agents of OASIS, step after step, and prints one line of JSON. Arguments: URL AGENTS SECONDS."""
import asyncio
import json
import logging
import os
import resource
import sqlite3
import sys
import time

import oasis
from camel.models import ModelFactory
from camel.types import ModelPlatformType
from camel.utils import BaseTokenCounter
from oasis import ActionType, AgentGraph, LLMAction, SocialAgent, UserInfo


class ByteCounter(BaseTokenCounter):
    """The default counter downloads a vocabulary."""

    def count_tokens_from_messages(self, messages):
        return len(str(messages)) // 4

    def encode(self, text):
        return list(text.encode())

    def decode(self, token_ids):
        return bytes(token_ids).decode()


async def main(url, count, seconds):
    # OASIS logs each prompt, which would slow it down.
    logging.disable(logging.WARNING)
    model = ModelFactory.create(
        model_platform=ModelPlatformType.OPENAI_COMPATIBLE_MODEL,
        model_type="oasis",
        url=url,
        api_key="none",
        token_counter=ByteCounter(),
    )
    tools = [ActionType.CREATE_POST, ActionType.CREATE_COMMENT, ActionType.LIKE_POST, ActionType.FOLLOW]
    profile = {"other_info": {"user_profile": "Likes art.", "gender": "none", "age": 30, "mbti": "INTP", "country": "Greece"}}
    graph = AgentGraph()
    for i in range(count):
        info = UserInfo(user_name=f"a{i}", name=f"a{i}", description="", profile=profile, recsys_type="reddit")
        graph.add_agent(SocialAgent(agent_id=i, user_info=info, agent_graph=graph, model=model, available_actions=tools))
    database = os.path.abspath("oasis.db")
    os.environ["OASIS_DB_PATH"] = database
    env = oasis.make(agent_graph=graph, platform=oasis.DefaultPlatformType.REDDIT, database_path=database)
    await env.reset()
    agents = [agent for _, agent in env.agent_graph.get_agents()]

    async def step():
        await env.step({agent: LLMAction() for agent in agents})
        # Each activation would otherwise repeat all earlier prompts, and get slower.
        for agent in agents:
            agent.reset()

    def posts():
        return sqlite3.connect(database).execute("select count(*) from post").fetchone()[0]

    # The first step fills the feeds.
    await step()
    before, start, cpu = posts(), time.monotonic(), time.process_time()
    while time.monotonic() - start < seconds:
        await step()
    result = {
        "version": oasis.__version__,
        "agents": count,
        "seconds": time.monotonic() - start,
        "cpuSeconds": time.process_time() - cpu,
        "turns": posts() - before,
        "peakBytes": 1024 * resource.getrusage(resource.RUSAGE_SELF).ru_maxrss,
    }
    await env.close()
    print(json.dumps(result))


asyncio.run(main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3])))

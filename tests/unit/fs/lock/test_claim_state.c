/*
 * fs/lock/claim_state: plays every short sequence of moves against a model of
 * the cluster and the kernel, which raises the events as claim.c does.
 */
#include "fs/lock/claim_state.h"
#include "tests/lib/test.h"

enum { MOVES_MAX = 8, ASKS_MAX = 2 };

enum move {
	/* The mappers' moves, which need the file open for writing. */
	FAULT,       /* A page READ with a quorum. */
	STALE_FAULT, /* One without. */
	BORROW,      /* A store into a page that a reader has brought. */
	WRITE_BACK,
	FAIL_WRITE_BACK,
	CHANGE_OTHER_FILE,
	CLOSE,
	/* All others. */
	ANSWER,
	TICK,
	DUE,
	FINISH_DROP,
	EXPIRE,
	REMOTE_WRITE,
	TOGGLE_REMOTE_CLAIM,
	MOVES,
};

enum holder { NOBODY, THIS_NODE, OTHER_NODE };

struct world {
	uint8_t state;
	uint8_t holder;
	uint8_t asks; /* In flight. */
	bool is_open;
	bool has_pages;
	bool has_old_pages; /* They predate a remote write. */
	bool is_dropping;
	bool is_cut_off; /* The mappers' claim or a write-back is lost. */
};

struct game {
	enum move moves[MOVES_MAX];
	unsigned n;
	unsigned long write_backs; /* That have passed. */
	unsigned long refusals;    /* Of changes by mappers that are cut off. */
	bool has_seen[CLAIM_STATES];
};

static void require(const struct game *g, bool holds, const char *rule)
{
	for (unsigned i = 0; !holds && i < g->n; i++) {
		print_error("move %u: %d\n", i, (int)g->moves[i]);
	}
	if (!holds) {
		fail_msg("%s", rule);
	}
}

/* Returns true if the request passes. */
static bool raise_event(struct game *g, struct world *w, enum claim_event event)
{
	const struct claim_step step = claim_after(w->state, event);
	const bool passes = (step.actions & DO_PASS) != 0;

	w->state = (uint8_t)step.state;
	g->has_seen[step.state] = true;
	if ((step.actions & DO_ASK) != 0 && w->asks < ASKS_MAX) {
		w->asks++;
	}
	if ((step.actions & DO_UNLOCK) != 0 && w->holder == THIS_NODE) {
		w->holder = NOBODY;
	}
	if (step.state == CLAIM_NONE) {
		w->asks = 0; /* claim.c undoes a grant that has no record. */
	}
	w->is_dropping |= (step.actions & DO_DROP) != 0;
	require(g, !passes || !w->is_cut_off,
		"a mapper goes on after its claim was lost");
	require(g, !passes || w->holder == THIS_NODE,
		"a mapper goes on without a claim");
	return passes;
}

static void write_back(struct game *g, struct world *w)
{
	if (w->has_old_pages) {
		(void)raise_event(g, w, ON_OLD_PAGE);
	}
	(void)raise_event(g, w, ON_PAGES);
	if (raise_event(g, w, ON_USE)) {
		require(g, !w->has_old_pages,
			"a write-back erases another node's change");
		g->write_backs++;
	}
}

static void change_other_file(struct game *g, struct world *w)
{
	const bool passes =
		!claim_is_in_doubt(w->state) || raise_event(g, w, ON_USE);

	require(g, !passes || !w->is_cut_off,
		"a mapper changes the mount after its claim was lost");
	g->refusals += w->is_cut_off;
}

static void move_mapper(struct game *g, struct world *w, enum move move)
{
	w->is_open = true;
	if (move == FAULT) {
		w->has_pages |= raise_event(g, w, ON_USE);
	} else if (move == STALE_FAULT) {
		(void)raise_event(g, w, ON_PAGES);
		w->has_pages |= !claim_is_lost(w->state);
	} else if (move == BORROW) {
		w->has_pages = true;
	} else if (move == WRITE_BACK && w->has_pages) {
		write_back(g, w);
	} else if (move == FAIL_WRITE_BACK && w->has_pages) {
		(void)raise_event(g, w, ON_FAILURE);
		w->is_cut_off = true;
		require(g, w->is_dropping, "unwritten pages stay cached");
	} else if (move == CHANGE_OTHER_FILE) {
		change_other_file(g, w);
	} else if (move == CLOSE) {
		(void)raise_event(g, w, ON_CLOSE);
		*w = (struct world){w->state, w->holder, w->asks,
				    .is_open = false};
	}
}

static void answer(struct game *g, struct world *w)
{
	w->asks--;
	if (w->holder == OTHER_NODE) {
		w->is_cut_off |= claim_has_pages(w->state);
		(void)raise_event(g, w, ON_REFUSAL);
		return;
	}
	w->holder = THIS_NODE;
	w->is_cut_off |= w->state == CLAIM_LATE && w->has_old_pages;
	(void)raise_event(g, w, w->has_old_pages ? ON_CHANGED : ON_GRANT);
}

static void move_other(struct game *g, struct world *w, enum move move)
{
	if (move == ANSWER && w->asks > 0) {
		answer(g, w);
	} else if (move == TICK || move == DUE) {
		(void)raise_event(g, w, move == TICK ? ON_TICK : ON_DUE);
	} else if (move == FINISH_DROP && w->is_dropping) {
		w->is_dropping = w->has_pages = w->has_old_pages = false;
	} else if (move == EXPIRE && w->holder == THIS_NODE) {
		w->holder = NOBODY;
		w->is_cut_off = w->is_open;
		(void)raise_event(g, w, ON_EXPIRY);
	} else if (move == REMOTE_WRITE && w->holder != THIS_NODE) {
		w->has_old_pages = w->has_pages;
	} else if (move == TOGGLE_REMOTE_CLAIM && w->holder != THIS_NODE) {
		w->holder = w->holder == NOBODY ? OTHER_NODE : NOBODY;
	}
}

static void play_all(struct game *g, const struct world *before)
{
	g->n++;
	for (enum move move = 0; move < MOVES; move++) {
		struct world w = *before;

		g->moves[g->n - 1] = move;
		if (move > CLOSE) {
			move_other(g, &w, move);
		} else if (w.is_open || !claim_is_lost(w.state)) {
			move_mapper(g, &w, move);
		}
		require(g, w.state != CLAIM_NONE || w.holder != THIS_NODE,
			"a claim stays in the cluster for good");
		if (g->n < MOVES_MAX && memcmp(&w, before, sizeof(w)) != 0) {
			play_all(g, &w);
		}
	}
	g->n--;
}

TEST(no_write_back_erases_a_change_and_no_mapper_outlives_its_claim)
{
	struct game g = {};

	play_all(&g, &(struct world){});
	assert_true(g.write_backs > 0 && g.refusals > 0);
	for (enum claim_state s = CLAIM_NONE; s <= CLAIM_ENDING; s++) {
		assert_true(g.has_seen[s]);
	}
}

/* Plays the events. Returns the last state, and the actions of all steps. */
static struct claim_step play(const enum claim_event *events, size_t n)
{
	struct claim_step sum = {CLAIM_NONE, 0};

	for (size_t i = 0; i < n; i++) {
		const struct claim_step step =
			claim_after(sum.state, events[i]);

		sum = (struct claim_step){step.state,
					  sum.actions | step.actions};
	}
	return sum;
}

#define PLAY(...)                                                              \
	play((enum claim_event[]){__VA_ARGS__},                                \
	     sizeof((enum claim_event[]){__VA_ARGS__}) /                       \
		     sizeof(enum claim_event))

TEST(a_failed_mapping_keeps_its_claim_until_it_is_due)
{
	const struct claim_step closed =
		PLAY(ON_USE, ON_GRANT, ON_FAILURE, ON_GRANT, ON_DUE, ON_CLOSE,
		     ON_TICK, ON_CLOSE);

	assert_true(claim_is_lost(closed.state));
	assert_int_equal(closed.actions & DO_UNLOCK, 0);
	assert_int_equal(claim_after(closed.state, ON_DUE).state, CLAIM_NONE);
	assert_int_equal(claim_after(closed.state, ON_EXPIRY).state,
			 CLAIM_NONE);
}

TEST(a_program_asks_again_after_an_expiry_but_not_after_a_change)
{
	assert_int_equal(PLAY(ON_START, ON_GRANT, ON_TICK).actions, 0);
	assert_int_equal(PLAY(ON_START, ON_GRANT, ON_EXPIRY, ON_TICK).actions,
			 DO_ASK);
	assert_int_equal(PLAY(ON_START, ON_CHANGED, ON_EXPIRY, ON_TICK).actions,
			 DO_UNLOCK);
	assert_int_equal(PLAY(ON_START, ON_CHANGED, ON_START, ON_TICK).actions,
			 DO_UNLOCK | DO_ASK);
}

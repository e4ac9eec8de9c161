#include "textflag.h"

// The kernel passes the number of the signal in DI, and restores all registers afterwards.
TEXT trap<>(SB), NOSPLIT|NOFRAME, $0
	MOVL DI, ·trappedSignal(SB)
	MOVQ ·runtimeHandler(SB), R11
	JMP  R11

TEXT ·trapAddress(SB), NOSPLIT, $0-8
	LEAQ trap<>(SB), AX
	MOVQ AX, ret+0(FP)
	RET

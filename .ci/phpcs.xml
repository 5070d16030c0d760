<?xml version="1.0"?>
<ruleset name="Quorate">
    <description>PHP_CodeSniffer's rules for .ci/new-code: likely mistakes, and PSR-12 as Laravel writes it.</description>

    <rule ref="Generic.CodeAnalysis.JumbledIncrementer"/>
    <rule ref="Generic.CodeAnalysis.UnconditionalIfStatement"/>
    <rule ref="Generic.PHP.DeprecatedFunctions"/>
    <rule ref="Generic.PHP.RequireStrictTypes"/>
    <rule ref="Squiz.PHP.Eval"/>
    <rule ref="Squiz.PHP.NonExecutableCode"/>
    <rule ref="Squiz.Scope.StaticThisUsage"/>

    <rule ref="PSR12">
        <!-- Laravel writes 'a'.$b, `new Thing`, an empty body as {}, and the names of tests with underscores. -->
        <exclude name="PSR12.Operators.OperatorSpacing"/>
        <exclude name="PSR12.Classes.ClassInstantiation"/>
        <exclude name="PSR2.Classes.ClassDeclaration.OpenBraceNewLine"/>
        <exclude name="Squiz.Functions.MultiLineFunctionDeclaration.BraceOnSameLine"/>
        <exclude name="Squiz.WhiteSpace.ScopeClosingBrace.ContentBefore"/>
        <exclude name="PSR1.Methods.CamelCapsMethodName"/>
        <exclude name="Generic.Files.LineLength"/>
        <!-- A script may declare functions and call them. -->
        <exclude name="PSR1.Files.SideEffects"/>
    </rule>
</ruleset>
